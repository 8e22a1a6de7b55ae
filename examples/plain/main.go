// Command plain replicates a state machine of its own on three members, with package node alone. They run in one
// process. For a process per member, see examples/settings.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// readme:begin

// counter is an fsm.StateMachine. Each command adds one.
type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any { return c.Add(1) }

func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Append(nil, c.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var total int64
	_, err := fmt.Fscan(r, &total)
	c.Store(total)
	return err
}

func run(ctx context.Context, dir string, out io.Writer) error {
	peers := []raft.Peer{{ID: "a", Addr: "a:7000"}, {ID: "b", Addr: "b:7000"}, {ID: "c", Addr: "c:7000"}}
	network := transport.NewNetwork(1) // in memory; there are also TCP and gRPC
	var nodes []*node.Node
	for _, p := range peers {
		link := network.Transport(p.Addr)
		defer link.Close()
		n, err := node.Start(node.Options{
			ID: p.ID, Peers: peers, Dir: filepath.Join(dir, string(p.ID)),
			StateMachine: &counter{}, Transport: link,
		})
		if err != nil {
			return err
		}
		defer n.Stop(ctx)
		nodes = append(nodes, n)
	}
	for _, n := range nodes { // a follower forwards the command to its leader
		result, err := n.Apply(ctx, []byte("add one"))
		if err != nil {
			return err
		}
		fmt.Fprintln(out, n.Status().ID, "counts", result.Value)
	}
	return nil
}

// readme:end

func main() {
	slog.SetLogLoggerLevel(slog.LevelError)
	dir, err := os.MkdirTemp("", "plain")
	if err != nil {
		log.Fatal(err)
	}
	err = run(context.Background(), dir, os.Stdout)
	os.RemoveAll(dir)
	if err != nil {
		log.Fatal(err)
	}
}
