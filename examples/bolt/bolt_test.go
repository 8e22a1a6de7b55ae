package bolt_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/jraft-go/jraft/examples/bolt"
	"github.com/jraft-go/jraft/examples/internal/disktest"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// The example makes a backup of a running member, and restores it later while the member is
// running. In a group, both can be done on any member.
func ExampleTally() {
	ctx := context.Background()
	dir, _ := os.MkdirTemp("", "bolt")
	defer os.RemoveAll(dir)
	t, err := bolt.Open(filepath.Join(dir, "votes.db"))
	if err != nil {
		panic(err)
	}
	defer t.Close()
	n, err := node.Start(node.Options{
		ID: "n1", Dir: filepath.Join(dir, "raft"), StateMachine: t,
		Peers:     []raft.Peer{{ID: "n1", Addr: "localhost:7003"}},
		Transport: transport.NewNetwork(1).Transport("localhost:7003"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)
	n.Apply(ctx, []byte("ann"))
	var backup bytes.Buffer // usually a file
	_, err = n.Backup(ctx, &backup)
	fmt.Println("backed up:", err)

	result, _ := n.Apply(ctx, []byte("ann"))
	fmt.Println("ann has", result.Value)
	fmt.Println("restored:", n.Restore(ctx, &backup))
	votes, err := node.Query(ctx, n, func() (int, error) { return t.Votes("ann") })
	fmt.Println("ann has", votes, err)
	// Output:
	// backed up: <nil>
	// ann has 2
	// restored: <nil>
	// ann has 1 <nil>
}

func open(path string) (disktest.Tally, error) { return bolt.Open(path) }

func TestKill(t *testing.T) {
	slow.Test(t)
	disktest.Kill(t, open)
}

func TestRestore(t *testing.T) { disktest.Restore(t, open) }

// TestRefusedNames applies what bbolt can't store. An error of ApplyBatch would stop all members.
func TestRefusedNames(t *testing.T) {
	tally, err := bolt.Open(filepath.Join(t.TempDir(), "votes.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer tally.Close()
	var b fsm.Batch
	b.Reset([]raft.Entry{
		{Index: 1, Data: nil},
		{Index: 2, Data: make([]byte, 1<<16)},
		{Index: 3, Data: []byte("ann")},
	})
	if err := tally.ApplyBatch(&b); err != nil {
		t.Fatal(err)
	}
	for i, refused := range []bool{true, true, false} {
		if _, isError := b.Result(i).(error); isError != refused {
			t.Errorf("result %d is %v", i, b.Result(i))
		}
	}
}
