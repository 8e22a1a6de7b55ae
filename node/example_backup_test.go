package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// A backup is checked without being restored.
func ExampleNode_Backup() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: &counter{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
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
