package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Each member of a service runs this loop, and one of them does the work at a time: what cron would
// do on a single machine. Work that only sends commands is better done by a timer with
// [node.ExpectTerm], which needs no lease.
func ExampleNode_WhileLeading() {
	ctx := context.Background()
	n, remove := startOne()
	defer remove()

	sweeps := 0
	sweep := func(ctx context.Context, t raft.Term) error {
		for tick := time.Tick(time.Millisecond); ; {
			select {
			case <-ctx.Done(): // another member may lead soon: stop at once
				return nil
			case <-tick:
			}
			// ExpectTerm makes sure that a command which is late does nothing.
			if _, err := n.Apply(ctx, []byte("sweep"), node.ExpectTerm(t)); err == nil {
				sweeps++
			}
			if sweeps == 3 {
				go n.Stop(context.Background()) // so that this example comes to an end
			}
		}
	}
	var err error
	for err == nil {
		err = n.WhileLeading(ctx, sweep)
	}
	fmt.Println(errors.Is(err, raft.ErrStopped))
	fmt.Println("swept:", sweeps >= 3)
	// Output:
	// true
	// swept: true
}

// A lock protects something outside the group, here a file server. A process that holds the lock
// may be paused, and wake up when another one has the lock. No lock can prevent that. So each
// request carries the term, and the server refuses a lower one than it has seen: the term is a
// fencing token.
func ExampleNode_WhileLeading_fencing() {
	ctx := context.Background()
	n, remove := startOne()
	defer remove()

	var server fileServer
	err := n.WhileLeading(ctx, func(_ context.Context, t raft.Term) error {
		if err := server.write(t, "by the present leader"); err != nil {
			return err
		}
		return server.write(t-1, "by one that slept since the term before")
	})
	fmt.Println(err)
	fmt.Println(server.content)
	// Output:
	// the lock was lost: term 0 is over
	// by the present leader
}

// fileServer knows nothing of the group but the terms.
type fileServer struct {
	mu      sync.Mutex
	highest raft.Term
	content string
}

func (s *fileServer) write(t raft.Term, content string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t < s.highest {
		return fmt.Errorf("the lock was lost: term %d is over", t)
	}
	s.highest, s.content = t, content
	return nil
}

// startOne starts a group of one. In a service, n is one of three or five.
func startOne() (n *node.Node, remove func()) {
	dir, err := os.MkdirTemp("", "leading")
	if err != nil {
		panic(err)
	}
	n, err = node.Start(node.Options{
		ID:           "n1",
		Dir:          dir,
		Peers:        []raft.Peer{{ID: "n1", Addr: "localhost:7000"}},
		StateMachine: &counter{},
		Transport:    transport.NewNetwork(1).Transport("localhost:7000"),
	})
	if err != nil {
		panic(err)
	}
	return n, func() {
		_ = n.Stop(context.Background())
		_ = os.RemoveAll(dir)
	}
}
