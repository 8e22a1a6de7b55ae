// Command remember runs a group of two in a directory: the standalone member "node", and the Host "host". Both use
// Options.RememberCommit if their release has it.
//
//	remember DIR write   applies ten commands
//	remember DIR read    starts each member without the other, and prints how many commands a Stale read sees
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any         { return int(c.Add(1)) }
func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Sprint(c.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var n int64
	_, err := fmt.Fscan(r, &n)
	c.Store(n)
	return err
}

var (
	network = transport.NewNetwork(1)
	peers   = []raft.Peer{{ID: "node", Addr: "node:1"}, {ID: "host", Addr: "host:1"}}
)

func start(p raft.Peer) (n *node.Node, stop func(context.Context) error) {
	o := node.Options{Group: "g", Peers: peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: &counter{}}
	if field := reflect.ValueOf(&o).Elem().FieldByName("RememberCommit"); field.IsValid() {
		field.SetBool(true)
	}
	dir, link, quiet := filepath.Join(os.Args[1], string(p.ID)), network.Transport(p.Addr), slog.New(slog.DiscardHandler)
	if p.ID == "host" {
		h := must(node.NewHost(node.HostOptions{ID: p.ID, Dir: dir, Transport: link, Logger: quiet}))
		return must(h.Start(o)), h.Stop
	}
	o.ID, o.Dir, o.Transport, o.Logger = p.ID, dir, link, quiet
	n = must(node.Start(o))
	return n, n.Stop
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if os.Args[2] == "read" {
		for _, p := range peers {
			n, stop := start(p)
			must(n.Read(ctx, node.Mode(node.Stale)))
			fmt.Println(n.StateMachine().(*counter).Load())
			check(stop(ctx))
		}
		return
	}
	a, stopA := start(peers[0])
	b, stopB := start(peers[1])
	session := must(a.NewSession(ctx))
	for range 10 {
		must(session.Apply(ctx, []byte("x")))
	}
	must(b.Read(ctx))
	check(stopA(ctx))
	check(stopB(ctx))
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
