package main

import (
	"context"
	"flag"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/raft"
)

// The autopilot takes the addresses of the first voters as seeds.
func main() {
	flag.Parse()
	o := memberOptions()
	defer o.Transport.Close()
	var seeds []string
	for _, p := range must(raft.ParsePeers(*peers)) {
		seeds = append(seeds, p.Addr)
	}
	p := must(autopilot.Start(context.Background(), o, autopilot.Options{
		Seeds: seeds, Expect: len(seeds), Admit: autopilot.AdmitAll,
	}))
	serve(admin.Handler(p.Node(), everybody), handler(p.Node(), o.StateMachine.(*counters)), p.Stop)
}
