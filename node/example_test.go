package node_test

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// counter is what is replicated: a number, to which every command adds one.
type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any {
	return c.Add(1)
}

func (c *counter) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(fmt.Append(nil, c.Load())), nil
}

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var total int64
	if _, err := fmt.Fscan(r, &total); err != nil {
		return err
	}
	c.Store(total)
	return nil
}

func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "hello")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	c := &counter{}
	n, err := node.Start(node.Options{
		ID:           "n1",
		Dir:          dir,
		Peers:        []raft.Peer{{ID: "n1", Addr: "localhost:7000"}},
		StateMachine: c,
		Transport:    transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	// Apply returns once a majority has the command on disk and this member has applied it. Its
	// error says whether that may have happened: see raft.OutcomeOf.
	r, err := n.Apply(ctx, []byte("add one"))
	if err != nil {
		panic(err)
	}
	fmt.Println(r.Value)
	// Output: 1
}
