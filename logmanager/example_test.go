package logmanager_test

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// A member without a directory, for tests.
func ExampleOpenMemory() {
	ctx := context.Background()
	log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: "n1"})
	if err != nil {
		panic(err)
	}
	defer log.Close() // after the member has stopped
	snapshots, err := snapshot.OpenMemory(snapshot.Options{Peer: "n1", Group: "default"})
	if err != nil {
		panic(err)
	}
	defer snapshots.Close()

	n, err := node.Start(node.Options{
		ID: "n1", Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: empty{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
		Store: log, Snapshots: snapshots,
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	result, err := n.Apply(ctx, []byte("command"))
	fmt.Println(result.Value, err)
	// Output: applied <nil>
}
