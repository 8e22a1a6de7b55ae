package main

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var hostIDs = []raft.PeerID{"h1", "h2", "h3", "h4"}

// replicasOf says where "write" leaves the groups. Only h2 is stopped.
var replicasOf = map[raft.GroupID][]raft.PeerID{
	"quiet":     {"h1", "h2", "h3"}, // h1 has no snapshot of it, and has moved its entries to a newer segment
	"compacted": {"h1", "h2", "h3"}, // all its commands are in a snapshot
	"again":     {"h1", "h2", "h3"}, // an earlier group of this name was removed everywhere
	"early":     {"h2", "h3", "h4"}, // removed from h1, in a segment that has been deleted
	"late":      {"h2", "h3", "h4"}, // removed from h1, in the newest segment
}

const (
	hostBackup = "hosts.tar"
	filler     = "filler" // a group of h1 alone, which is deleted
)

type host struct{ *node.Host }

func openHost(dir string, id raft.PeerID, network *transport.Network) host {
	return host{must(node.NewHost(node.HostOptions{
		ID: id, Cluster: cluster, Dir: filepath.Join(dir, string(id)),
		Transport: network.Transport(addr(id)), ElectionTimeout: electionTimeout,
	}))}
}

// start starts a replica. It bootstraps the group if founders, the initial voters, are given.
func (h host) start(g raft.GroupID, founders ...raft.PeerID) (replica, error) {
	state := &journal{}
	o := node.Options{Group: g, StateMachine: state, Snapshot: compacting}
	if len(founders) > 0 {
		o.Peers, o.Bootstrap = peers(founders...), node.BootstrapIfEmpty
	}
	n, err := h.Start(o)
	return replica{n, state}, err
}

type hosts []host

func openHosts(network func() *transport.Network) (all hosts) {
	for _, id := range hostIDs {
		all = append(all, openHost("hosts", id, network()))
	}
	return all
}

func (all hosts) stop() {
	for _, h := range all {
		check(h.Stop(ctx))
	}
}

func (all hosts) found(name raft.GroupID) (g group) {
	for _, h := range all[:3] {
		g = append(g, must(h.start(name, hostIDs[:3]...)))
	}
	return g
}

// foundAndMove bootstraps and fills a group, and then moves its replica from h1 to h4.
func (all hosts) foundAndMove(name raft.GroupID) {
	g := all.found(name)
	g.fill(g.snapshot)
	joined := must(all[3].start(name))
	g[1].change(node.Add(peers("h4")...), node.Remove("h1"))
	joined.read()
	until(func() error { return expect(g[0].Status().Removed, "h1 has not learned of its removal") })
	check(all[0].Remove(ctx, name))
}

func writeHosts() {
	all := openHosts(together())
	all.found("quiet").fill(func() {})
	all.foundAndMove("early")
	earlier := all.found("again")
	earlier.fill(earlier.snapshot)
	for _, h := range all {
		check(h.Remove(ctx, "again"))
	}
	all.found("again").fill(func() {})
	all[0].outgrowFirstSegment()
	compacted := all.found("compacted")
	compacted.fill(func() {})
	compacted.snapshot()
	all.foundAndMove("late")
	check(all[0].Remove(ctx, filler))

	var backup bytes.Buffer
	until(func() error { backup.Reset(); return all[1].Backup(ctx, &backup) })
	check(os.WriteFile(hostBackup, backup.Bytes(), 0o600))
	check(all[1].Stop(ctx))
}

// outgrowFirstSegment writes until the Host has deleted its first log segment, after copying out the entries that
// groups still need. That takes about 200 MiB.
func (h host) outgrowFirstSegment() {
	r := must(h.start(filler, h.ID()))
	zeros := make([]byte, 1<<19)
	until(func() error {
		for range 8 {
			if _, err := r.Apply(ctx, zeros); err != nil {
				return err
			}
		}
		must(r.Snapshot(ctx))
		_, err := os.Stat("hosts/h1/log/log-00000001.seg")
		return expect(errors.Is(err, fs.ErrNotExist), "the first segment is still there")
	})
}

func surveyHosts() {
	all := openHosts(apart)
	defer all.stop()
	for _, h := range all {
		for g := range h.Stored() {
			survey(must(h.start(g)).Node)
		}
	}
}

func continueHosts(round int) {
	all := openHosts(together())
	groups, placed := map[raft.GroupID]group{}, map[raft.GroupID][]raft.PeerID{}
	for _, h := range all {
		for g := range h.Stored() {
			groups[g], placed[g] = append(groups[g], must(h.start(g))), append(placed[g], h.ID())
		}
	}
	check(expect(maps.EqualFunc(placed, replicasOf, slices.Equal), "the replicas are %v", placed))
	for _, g := range groups {
		g.resume(round)
	}
	for _, g := range []raft.GroupID{"early", "late"} {
		_, err := all[0].start(g, hostIDs[:3]...)
		check(expect(errors.Is(err, raft.ErrRemoved), "h1 founds %s a second time: %v", g, err))
	}
	left := must(all[0].start(filler, "h1")).read()
	check(expect(len(left) == 0, "the deleted group has %d commands", len(left)))
	check(all[0].Remove(ctx, filler))
	all.stop()

	restoreHost()
}

func restoreHost() {
	h := openHost(must(os.MkdirTemp(".", "restored")), "new", apart())
	var replicas []replica
	for g := range replicasOf {
		replicas = append(replicas, must(h.start(g, h.ID())))
	}
	backup := must(os.ReadFile(hostBackup))
	until(func() error { return h.Restore(ctx, bytes.NewReader(backup)) })
	for _, r := range replicas {
		r.requireCommands(written)
	}
	check(h.Stop(ctx))
}
