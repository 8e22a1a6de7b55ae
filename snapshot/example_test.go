package snapshot_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/fsm"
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

// A backup is checked without being restored.
func ExampleVerifyExport() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: empty{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)
	if _, err := n.Apply(ctx, []byte("command")); err != nil {
		panic(err)
	}
	var backup bytes.Buffer
	if _, err := n.Backup(ctx, &backup); err != nil {
		panic(err)
	}

	whole := backup.Bytes()
	fmt.Println("whole:", snapshot.VerifyExport(bytes.NewReader(whole)))
	err = snapshot.VerifyExport(bytes.NewReader(whole[:len(whole)-1]))
	fmt.Println("truncated:", errors.Is(err, raft.ErrCorrupt))
	// Output:
	// whole: <nil>
	// truncated: true
}
