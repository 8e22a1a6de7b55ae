package node_test

import (
	"context"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A client that gets no answer can't know whether its command was applied. In a session it may send
// the command again, to this member or another: it is applied once.
func ExampleOnce() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "session")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID:           "n1",
		Dir:          dir,
		Peers:        []raft.Peer{{ID: "n1", Addr: "localhost:7000"}},
		StateMachine: &counter{},
		Transport:    transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	session, err := n.NewSession(ctx)
	if err != nil {
		panic(err)
	}
	id := session.ID() // for the client, which numbers its commands

	for _, number := range []uint64{1, 1, 2} {
		r, err := n.Apply(ctx, []byte("add one"), node.Once(id, number))
		if err != nil {
			panic(err)
		}
		fmt.Println("command", number, "counts to", r.Value)
	}
	// Output:
	// command 1 counts to 1
	// command 1 counts to 1
	// command 2 counts to 2
}

// Commands of this process need no numbers: [node.Session.Apply] numbers them, and retries.
func ExampleSession() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "session")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID:           "n1",
		Dir:          dir,
		Peers:        []raft.Peer{{ID: "n1", Addr: "localhost:7000"}},
		StateMachine: &counter{},
		Transport:    transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	session, err := n.NewSession(ctx)
	if err != nil {
		panic(err)
	}
	defer session.Close(ctx)
	r, err := session.Apply(ctx, []byte("add one"))
	fmt.Println(r.Value, err)
	// Output: 1 <nil>
}

// One goroutine sends many commands without waiting for each. They are applied in their order, each once.
func ExampleSession_Submit() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "session")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID:           "n1",
		Dir:          dir,
		Peers:        []raft.Peer{{ID: "n1", Addr: "localhost:7000"}},
		StateMachine: &counter{},
		Transport:    transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	session, err := n.NewSession(ctx)
	if err != nil {
		panic(err)
	}
	defer session.Close(ctx) // waits for the callbacks

	for _, row := range []string{"a", "b", "c"} {
		session.Submit(ctx, []byte("add one"), func(r node.Result, err error) {
			fmt.Println("row", row, "counts to", r.Value, err)
		})
	}
	// Output:
	// row a counts to 1 <nil>
	// row b counts to 2 <nil>
	// row c counts to 3 <nil>
}
