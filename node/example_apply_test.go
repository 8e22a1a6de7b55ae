package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// startCounters starts a group in this process, and waits until all members serve.
func startCounters(list string) (members map[raft.PeerID]*node.Node, stop func()) {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	peers, err := raft.ParsePeers(list)
	if err != nil {
		panic(err)
	}
	network := transport.NewNetwork(1)
	var transports []transport.Transport
	members = map[raft.PeerID]*node.Node{}
	for i, p := range peers {
		transports = append(transports, network.Transport(p.Addr))
		members[p.ID], err = node.Start(node.Options{
			ID: p.ID, Dir: filepath.Join(dir, string(p.ID)), Peers: peers,
			StateMachine: &counter{}, Transport: transports[i],
		})
		if err != nil {
			panic(err)
		}
	}
	for _, n := range members {
		if _, err := n.Read(ctx); err != nil {
			panic(err)
		}
	}
	return members, func() {
		for i, p := range peers {
			members[p.ID].Stop(ctx)
			transports[i].Close()
		}
		os.RemoveAll(dir)
	}
}

// With a deadline, an overloaded group refuses the command instead of applying it too late.
func ExampleNode_Apply() {
	members, stop := startCounters("n1=n1:7000")
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	result, err := members["n1"].Apply(ctx, []byte("add one"))
	switch {
	case err == nil:
		fmt.Println("the counter is", result.Value)
	case raft.OutcomeOf(err) == raft.NotAppended:
		fmt.Println("nothing has changed, so a retry is safe:", err)
	default:
		fmt.Println("the command may have been applied:", err)
	}
	// Output: the counter is 1
}

// One goroutine has several commands under way, and they keep their order.
func ExampleNode_Submit() {
	members, stop := startCounters("n1=n1:7000")
	defer stop()

	var pending sync.WaitGroup
	for i := range 3 {
		pending.Add(1)
		members["n1"].Submit([]byte("add one"), func(result node.Result, err error) {
			defer pending.Done()
			fmt.Println("command", i, "returns", result.Value, err)
		})
	}
	pending.Wait()
	// Output:
	// command 0 returns 1 <nil>
	// command 1 returns 2 <nil>
	// command 2 returns 3 <nil>
}

// Any voter may ask for a transfer. If the target is slow to take over, the transfer fails, and can be repeated.
func ExampleNode_TransferLeadership() {
	members, stop := startCounters("n1=n1:7000,n2=n2:7000,n3=n3:7000")
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	leader, err := members["n1"].TransferLeadership(ctx, "n3")
	for err != nil && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
		leader, err = members["n1"].TransferLeadership(ctx, "n3")
	}
	fmt.Println(leader, err)
	// Output: n3 <nil>
}

// Two of three members are lost forever, and the survivor goes on alone.
func ExampleNode_ResetPeers() {
	members, stop := startCounters("n1=n1:7000,n2=n2:7000,n3=n3:7000")
	defer stop()
	ctx, survivor := context.Background(), members["n1"]
	members["n2"].Stop(ctx)
	members["n3"].Stop(ctx)

	// A member refuses the reset for as long as it knows a leader.
	for e := range survivor.Events(ctx) {
		if e.Status.Leader.ID == "" {
			break
		}
	}
	if err := survivor.ResetPeers(ctx, []raft.Peer{{ID: "n1", Addr: "n1:7000"}}); err != nil {
		panic(err)
	}
	result, err := survivor.Apply(ctx, []byte("add one"))
	fmt.Println(result.Value, err)
	fmt.Println("n2 votes:", survivor.Status().Configuration.IsVoter("n2"))
	// Output:
	// 1 <nil>
	// n2 votes: false
}
