package main

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// These machines find each other by their seeds.
var pilotIDs = []raft.PeerID{"p1", "p2", "p3"}

func startPilot(o node.Options) *autopilot.Pilot {
	return must(autopilot.Start(ctx, o, autopilot.Options{
		Seeds: []string{"p1:1", "p2:1", "p3:1"}, Expect: len(pilotIDs), Admit: autopilot.AdmitAll,
	}))
}

func startPilots(network func() *transport.Network) (g group, stop func()) {
	g, pilots := make(group, len(pilotIDs)), make([]*autopilot.Pilot, len(pilotIDs))
	var starting sync.WaitGroup
	for i, id := range pilotIDs {
		o := memberOptions("pilots", id, network())
		starting.Go(func() {
			pilots[i] = startPilot(o)
			g[i] = replica{pilots[i].Node(), o.StateMachine.(*journal)}
		})
	}
	starting.Wait()
	return g, func() {
		for _, p := range pilots {
			check(p.Stop(ctx))
		}
	}
}

func writePilots() {
	g, stop := startPilots(together())
	g.fill(g.snapshot)
	for _, id := range pilotIDs {
		until(func() error {
			record := must(os.ReadFile(filepath.Join("pilots", string(id), "founding")))
			return expect(bytes.Contains(record, []byte(`"exists":true`)), "%s has %s", id, record)
		})
	}
	stop()
}

func surveyPilots() {
	g, stop := startPilots(apart)
	defer stop()
	for _, r := range g {
		survey(r.Node)
	}
}

func continuePilots(round int) {
	g, stop := startPilots(together())
	g.resume(round)
	stop()

	// Machines that have kept only the file "founding" know that their group exists. They must neither wait for a seed
	// nor bootstrap a second group.
	dir := must(os.MkdirTemp(".", "wiped"))
	for _, id := range pilotIDs {
		o := memberOptions(dir, id, apart())
		record := must(os.ReadFile(filepath.Join("pilots", string(id), "founding")))
		check(os.Mkdir(o.Dir, 0o700))
		check(os.WriteFile(filepath.Join(o.Dir, "founding"), record, 0o600))
		p := startPilot(o)
		c := p.Node().Status().Configuration
		check(expect(len(c.Voters) == 0, "%s has founded %v", id, c))
		check(p.Stop(ctx))
	}
}
