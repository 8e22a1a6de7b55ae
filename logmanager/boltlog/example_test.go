package boltlog_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// A member with its log in a bbolt file, and its snapshots in Dir.
func ExampleOpen() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	log, err := boltlog.Open(filepath.Join(dir, "log.db"), boltlog.Options{Peer: "n1"})
	if err != nil {
		panic(err)
	}
	defer log.Close() // after the member has stopped

	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: empty{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
		Store: log,
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	result, err := n.Apply(ctx, []byte("command"))
	fmt.Println(result.Value, err)
	// Output: applied <nil>
}
