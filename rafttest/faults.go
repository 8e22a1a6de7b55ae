package rafttest

import (
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Crash stops members as a power loss would: any part of the data that was not synced to disk may be lost.
// [Group.Restart] starts them again. Without IDs, Crash stops all members.
func (g *Group) Crash(id ...raft.PeerID) {
	g.t.Helper()
	var down []*member
	for _, m := range g.chosen(id) {
		if m.node != nil {
			down = append(down, m)
		}
	}
	for _, m := range down {
		m.kill()
	}
	for _, m := range down {
		if !m.reboot() {
			g.fail("%s does not end after a crash:%s", m.id, g.describe())
		}
	}
}

// PowerLoss crashes all members at the same moment.
func (g *Group) PowerLoss() {
	g.t.Helper()
	g.Crash()
}

// Restart starts members that are down, each with a new state machine and the data on its disk. Listed members that
// are running are first stopped with [node.Node.Stop]. Without IDs, Restart starts all members that are down.
func (g *Group) Restart(id ...raft.PeerID) {
	g.t.Helper()
	for _, m := range g.chosen(id) {
		if m.node != nil && len(id) == 0 {
			continue
		}
		if m.node != nil && !m.shutdown() {
			g.fail("%s does not stop:%s", m.id, g.describe())
		}
		if err := m.start(); err != nil {
			g.fail("%v", err)
		}
	}
}

// chosen returns the members with the given IDs, or all members if there are no IDs.
func (g *Group) chosen(id []raft.PeerID) (all []*member) {
	g.t.Helper()
	if len(id) == 0 {
		return g.members
	}
	for _, id := range id {
		all = append(all, g.member(id))
	}
	return all
}

// Partition splits the network: members on different sides can't reach each other. All that are not
// listed form one more side, so Partition([]raft.PeerID{"n1"}) isolates n1. It replaces an earlier
// partition.
func (g *Group) Partition(sides ...[]raft.PeerID) {
	g.t.Helper()
	var addrs [][]string
	for _, side := range sides {
		var s []string
		for _, id := range side {
			s = append(s, g.member(id).addr())
		}
		addrs = append(addrs, s)
	}
	g.network.Partition(addrs...)
}

// Heal undoes Partition and SlowDisk. It does not start members that are down.
func (g *Group) Heal() {
	g.network.Heal()
	g.resetLinks()
	g.SlowDisk(0)
}

// SlowDisk delays each write to the log of the given members. Without IDs, it applies to all members.
func (g *Group) SlowDisk(delay time.Duration, id ...raft.PeerID) {
	g.t.Helper()
	for _, m := range g.chosen(id) {
		m.delay.Store(int64(delay))
	}
}

// resetLinks restores the default network: fast, but with random delays, so that no two members act at the same
// instant.
func (g *Group) resetLinks() {
	g.setLinks(transport.Link{DelayMin: 100 * time.Microsecond, DelayMax: time.Millisecond})
}

func (g *Group) setLinks(l transport.Link) {
	for _, from := range g.members {
		for _, to := range g.members {
			g.network.SetLink(from.addr(), to.addr(), l)
		}
	}
}
