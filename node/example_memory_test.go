package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// A member without a directory, for tests.
func ExampleStart_inMemory() {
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
		StateMachine: &counter{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
		Store: log, Snapshots: snapshots,
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	result, err := n.Apply(ctx, []byte("command"))
	fmt.Println(result.Value, err)
	// Output: 1 <nil>
}

// Three members in one process. The one that is cut off can't read, and the other two can.
func ExampleNode_Read_partition() {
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
			StateMachine: &counter{}, Transport: t, ElectionTimeout: 200 * time.Millisecond,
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
