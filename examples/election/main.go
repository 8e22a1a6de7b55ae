// Command election uses Raft only to elect a leader, so that one of three members at a time does some work. They run in
// one process. The first leader stops, and another member takes over.
//
// Even without commands, each member needs a directory that outlasts restarts, because it must remember its votes.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// noState is the state machine of a group that has no commands.
type noState struct{}

func (noState) Apply(raft.Entry) any             { return nil }
func (noState) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (noState) Restore(fsm.SnapshotReader) error { return nil }

// work does the leader's work whenever n leads, until n stops. Here that work is to announce n.
func work(ctx context.Context, n *node.Node, leaders chan<- *node.Node) {
	var err error
	for err == nil {
		err = n.WhileLeading(ctx, func(ctx context.Context, _ raft.Term) error {
			select {
			case leaders <- n:
			case <-ctx.Done():
			}
			<-ctx.Done() // the context ends before another member can lead
			return nil
		})
	}
}

func run(ctx context.Context, dir string, out io.Writer) error {
	peers := []raft.Peer{{ID: "a", Addr: "a:7000"}, {ID: "b", Addr: "b:7000"}, {ID: "c", Addr: "c:7000"}}
	network, leaders := transport.NewNetwork(1), make(chan *node.Node)
	for _, p := range peers {
		link := network.Transport(p.Addr)
		defer link.Close()
		n, err := node.Start(node.Options{
			ID: p.ID, Peers: peers, Dir: filepath.Join(dir, string(p.ID)),
			StateMachine: noState{}, Transport: link,
		})
		if err != nil {
			return err
		}
		defer n.Stop(ctx)
		go work(ctx, n, leaders)
	}
	first := <-leaders
	fmt.Fprintln(out, first.Status().ID, "leads, and stops")
	if err := first.Stop(ctx); err != nil {
		return err
	}
	fmt.Fprintln(out, (<-leaders).Status().ID, "takes over")
	return nil
}

func main() {
	slog.SetLogLoggerLevel(slog.LevelError)
	dir, err := os.MkdirTemp("", "election")
	if err != nil {
		log.Fatal(err)
	}
	err = run(context.Background(), dir, os.Stdout)
	os.RemoveAll(dir)
	if err != nil {
		log.Fatal(err)
	}
}
