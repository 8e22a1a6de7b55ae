package main

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// n1 to n3 bootstrap a group, with labels and a version. n2 keeps its log in bbolt. n4 joins as a learner, and catches
// up by a snapshot. Only n1 is stopped gracefully.
var memberIDs = []raft.PeerID{"n1", "n2", "n3", "n4"}

const memberBackup = "member.backup"

func memberOptions(dir string, id raft.PeerID, network *transport.Network) node.Options {
	return node.Options{
		ID: id, Cluster: cluster, Dir: filepath.Join(dir, string(id)), StateMachine: &journal{},
		Transport: network.Transport(addr(id)), ElectionTimeout: electionTimeout,
		Labels: map[string]string{"zone": "of-" + string(id)}, Version: 2, Snapshot: compacting,
	}
}

func start(o node.Options) replica {
	return replica{must(node.Start(o)), o.StateMachine.(*journal)}
}

func startMembers(network func() *transport.Network) (g group, stop func()) {
	check(os.MkdirAll("members/n2", 0o700))
	bolt := must(boltlog.Open("members/n2/log.db", boltlog.Options{Cluster: cluster, Peer: "n2"}))
	for _, id := range memberIDs {
		o := memberOptions("members", id, network())
		if o.Peers = peers(memberIDs[:3]...); id == "n2" {
			o.Store = bolt
		}
		g = append(g, start(o))
	}
	return g, func() {
		for _, r := range g {
			check(r.Stop(ctx))
		}
		check(bolt.Close())
	}
}

// apart returns a new network on each call, which isolates every member. The function that together returns gives all
// members the same network.
func apart() *transport.Network { return transport.NewNetwork(1) }

func together() func() *transport.Network {
	network := apart()
	return func() *transport.Network { return network }
}

func writeMembers() {
	g, _ := startMembers(together())
	g[:3].fill(func() {
		g[:3].snapshot()
		g[0].change(node.AddLearner(peers("n4")...))
	})
	g[0].change(node.SetPriority("n3", 2))
	until(func() error {
		v, _ := g[0].Verify(ctx)
		c := g[0].Status().Configuration
		return expect(len(v.Agreed) == len(g) && c.Version == 2, "%+v in %v", v, c)
	})
	g.catchUp()
	var backup bytes.Buffer
	until(func() error { backup.Reset(); _, err := g[2].Backup(ctx, &backup); return err })
	check(os.WriteFile(memberBackup, backup.Bytes(), 0o600))
	check(g[0].Stop(ctx))
}

func surveyMembers() {
	g, stop := startMembers(apart)
	defer stop()
	for _, r := range g {
		survey(r.Node)
	}
}

func continueMembers(round int) {
	g, stop := startMembers(together())
	g.resume(round)
	stop()

	o := memberOptions(must(os.MkdirTemp(".", "restored")), "new", apart())
	o.Peers = peers(o.ID)
	restored := start(o)
	restored.restore(memberBackup)
	restored.requireCommands(written)
	check(restored.Stop(ctx))
}
