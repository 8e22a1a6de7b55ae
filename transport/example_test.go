package transport_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// Three members in one process. The one that is cut off can't read, and the other two can.
func ExampleNetwork() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	network := transport.NewNetwork(1)
	network.Partition([]string{"n3:7000"})
	peers, err := raft.ParsePeers("n1=n1:7000,n2=n2:7000,n3=n3:7000")
	if err != nil {
		panic(err)
	}
	members := map[raft.PeerID]*node.Node{}
	for _, p := range peers {
		t := network.Transport(p.Addr)
		defer t.Close()
		n, err := node.Start(node.Options{
			ID: p.ID, Dir: filepath.Join(dir, string(p.ID)), Peers: peers,
			StateMachine: empty{}, Transport: t, ElectionTimeout: 200 * time.Millisecond,
		})
		if err != nil {
			panic(err)
		}
		defer n.Stop(ctx)
		members[p.ID] = n
	}

	_, err = members["n1"].Read(ctx)
	fmt.Println("n1 reads:", err == nil)

	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err = members["n3"].Read(short)
	fmt.Println("n3 reads:", err == nil)
	// Output:
	// n1 reads: true
	// n3 reads: false
}
