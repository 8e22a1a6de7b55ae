package tcptransport_test

import (
	"context"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// A group of one on loopback. In production, listen on the address that the other members dial, and
// add WithTLSFiles.
func ExampleListen() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	t, err := tcptransport.Listen("127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	defer t.Close() // after the member has stopped

	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: t.Addr()}},
		StateMachine: empty{}, Transport: t,
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	result, err := n.Apply(ctx, []byte("command"))
	fmt.Println(result.Value, err)
	// Output: applied <nil>
}
