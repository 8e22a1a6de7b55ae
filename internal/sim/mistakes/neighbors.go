package mistakes

import (
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file simulates two deployments on one network. Each is a world of its own, with its own history and checks.

const (
	leavesOriginal = "I121 a copy leaves the original alone"
	joinsOwn       = "I122 an empty member joins no other deployment"
)

// newNeighbor returns a world without machines that shares the network with w.
func (w *world) newNeighbor() *world {
	n := newWorld(w.Env)
	// The gap keeps the addresses and the commands of the two worlds apart.
	n.serial, n.draw, n.counts = w.serial+1<<32, w.draw, w.counts
	n.neighbor, w.neighbor = w, n
	return n
}

// clone returns a stopped copy of the group at new addresses. It has a majority of the voters, and some of the other members.
func (w *world) clone(conf *raft.Configuration) *world {
	c := w.newNeighbor()
	c.isCopy = true
	c.acked, c.previous, c.applied = maps.Clone(w.acked), maps.Clone(w.previous), maps.Clone(w.applied)
	needed := w.shuffled(conf.Voters)[:len(conf.Voters)/2+1]
	for _, original := range w.machines {
		m := c.newMachine()
		m.disk, m.labels = original.disk, original.labels
		m.disk.entries = slices.Clone(m.disk.entries)
		m.gone = original.gone || (!slices.Contains(needed, original) && w.draw.Chance(0.4))
		if m.gone {
			w.count("a member is not copied")
		} else {
			c.peers = append(c.peers, m.Peer)
		}
	}
	return c
}

// checkDialed checks that a copy sends nothing to an address of the original (I121).
func (w *world) checkDialed(from *machine, addr string) {
	if w.isCopy {
		isOriginal := slices.ContainsFunc(w.neighbor.machines, func(m *machine) bool { return m.Addr == addr })
		w.check(!isOriginal, leavesOriginal, "the copy of m%d dials %s", from.index, addr)
	}
}

// checkOwnDeployment checks that a message of another deployment has given its receiver no entry (I122).
func (w *world) checkOwnDeployment(from, to *machine) {
	if from.w != to.w && from.member != nil {
		origin := to.member.Status().Configuration.Origin
		to.w.check(origin != from.member.Status().Configuration.Origin, joinsOwn, "m%d joins the other deployment", to.index)
	}
}

// awaitCommit waits until the group commits a new command.
func (w *world) awaitCommit() {
	w.await(makesProgress, "a majority commits", func() bool {
		command := w.awaitLeader(0).write()
		w.RunUntil(w.Now() + heartbeat)
		_, acked := w.acked[command]
		return acked
	})
}

// RunCloned simulates an operator who starts a staging group from copies of the disks, with its own addresses in the peers. The
// operator then changes the members of the copy in random steps. The copy must work, and never dial the original.
func RunCloned(env Env) map[string]int {
	w, conf := newGroupOfMany(env)
	if w.draw.Chance(0.5) {
		m := w.newMachine()
		m.start()
		w.mustChange(message.Edit{Kind: message.EditAddLearner, Peers: []raft.Peer{m.Peer}})
		w.pass(3 * election)
		conf = w.awaitWhole(0)
	}
	c := w.clone(&conf)
	for _, m := range c.shuffled(c.peers) {
		m.start()
		c.storm(3)
	}
	for range 2 * episodes {
		c.calm()
		c.awaitCommit()
		members := c.awaitLeader(0).member.Status().Configuration.Members()
		switch m := c.shuffled(members)[0]; {
		case m.gone:
			w.count("the copy removes a member of the original")
			c.mustChange(message.Edit{Kind: message.EditRemove, Peers: []raft.Peer{m.Peer}})
		case w.draw.Chance(0.7):
			w.count("the copy stores an address")
			c.mustChange(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{m.Peer}})
		default:
			w.count("the copy adds a member")
			m = c.newMachine()
			m.start()
			c.mustChange(message.Edit{Kind: message.EditAddLearner, Peers: []raft.Peer{m.Peer}})
		}
		w.pass(election)
		c.storm(8)
	}
	w.awaitWhole(0)
	return w.counts
}

// RunClonedUnattended is [RunCloned] for a group with the autopilot. The copy has its own seeds.
func RunClonedUnattended(env Env) map[string]int {
	f := newFleet(env)
	f.policy.Voters, f.zones = 3, 1
	for range 4 {
		f.seeds = append(f.seeds, f.provision().Addr)
	}
	conf := f.awaitShape()
	c := f.clone(&conf)
	c.fleet = &fleet{world: c, expect: f.expect, policy: f.policy, zones: f.zones, chosen: f.chosen, life: f.life}
	for _, p := range c.peers[:1+f.draw.Pick(len(c.peers))] {
		c.fleet.seeds = append(c.fleet.seeds, p.Addr)
	}
	for range episodes {
		c.calm()
		c.awaitCommit()
		c.fleet.provision().start()
		c.storm(20)
		c.fleet.quietAt = c.Now() + waitLimit
	}
	f.awaitShape()
	return f.counts
}

// RunRecycled simulates a new deployment, of which one member has the ID and the address of another deployment's dead member.
// Both groups must work, and stay apart.
func RunRecycled(env Env) map[string]int {
	w, conf := newGroupOfMany(env)
	dead := w.shuffled(conf.Voters)[0]
	dead.gone = true
	dead.stop()
	n := w.newNeighbor()
	for range max(3, dead.index+1) {
		m := n.newMachine()
		if m.ID == dead.ID {
			m.Addr = dead.Addr
			m.wipe(w.draw.Chance(0.5))
		}
		n.peers = append(n.peers, m.Peer)
	}
	if w.draw.Chance(0.5) {
		w.count("the other deployment has a member that the new one lacks")
		extra := w.newMachine()
		extra.ID = "extra"
		extra.start()
		w.mustChange(message.Edit{Kind: message.EditAdd, Peers: []raft.Peer{extra.Peer}})
		w.makeLead(extra)
	}
	n.machine(dead.ID).start()
	w.storm(8)
	w.calm()
	n.calm()
	n.awaitWhole(0)
	w.awaitCommit()
	return w.counts
}
