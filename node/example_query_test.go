package node_test

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Each read chooses how fresh it must be. All three work on any member.
func ExampleQuery() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	c := &counter{}
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: c, Transport: transport.NewNetwork(1).Transport("n1:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)
	written, err := n.Apply(ctx, []byte("add one"))
	if err != nil {
		panic(err)
	}
	total := func() (int64, error) { return c.Load(), nil }

	// Linearizable: it sees every write that was acknowledged before.
	fmt.Println(node.Query(ctx, n, total))
	// It may miss the writes of the last second, unless AtLeast names them.
	fmt.Println(node.Query(ctx, n, total, node.MaxStale(time.Second), node.AtLeast(written.Index)))
	// It sees this write, and asks no other member.
	fmt.Println(node.Query(ctx, n, total, node.Mode(node.Stale), node.AtLeast(written.Index)))
	// Output:
	// 1 <nil>
	// 1 <nil>
	// 1 <nil>
}
