package node_test

import (
	"context"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func ExampleHost() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "host")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	h, err := node.NewHost(node.HostOptions{
		ID: "n1", Dir: dir, Transport: transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer h.Stop(ctx)

	// At each start: run the groups that the directory holds.
	for g := range h.Stored() {
		if _, err := h.Start(node.Options{Group: g, StateMachine: &counter{}}); err != nil {
			panic(err)
		}
	}

	// Once for each new group: found it.
	for _, g := range []raft.GroupID{"apples", "pears"} {
		_, err := h.Start(node.Options{
			Group: g, StateMachine: &counter{},
			Peers: []raft.Peer{{ID: "n1", Addr: "localhost:7000"}}, Bootstrap: node.BootstrapIfEmpty,
		})
		if err != nil {
			panic(err)
		}
	}

	for _, g := range []raft.GroupID{"apples", "apples", "pears"} {
		n, _ := h.Group(g)
		r, err := n.Apply(ctx, []byte("add one"))
		if err != nil {
			panic(err)
		}
		fmt.Println(g, r.Value)
	}
	// Output:
	// apples 1
	// apples 2
	// pears 1
}
