// This program checks what its earlier rounds have stored, and adds a round.
//
//	stores DIR N    where N is the number of earlier rounds
//
// The only voter of a group has moved its bbolt log from old.db to new.db, so the file raft-stores names both. In each
// round, the member must found no group without its log, refuse old.db, and resume new.db. Then new.db grows by a burst,
// and shrinks again.
//
// A log shrinks gradually, so the program runs in virtual time.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	oldLog, newLog = "n1/old.db", "n1/new.db"
	// A round has a burst of large commands, and then small commands that are only in the log.
	burst, small = 24, 5
)

// counter counts its commands.
type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any         { return c.Add(1) }
func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Sprint(c.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var count int64
	_, err := fmt.Fscan(r, &count)
	c.Store(count)
	return err
}

// run starts the member with the bbolt log at path, or with the default log if path is empty, and stops it after use.
func run(path string, logger *slog.Logger, use func(context.Context, *node.Node)) error {
	o := node.Options{
		ID: "n1", Cluster: "golden", Group: "g", Dir: "n1", Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		Bootstrap: node.BootstrapIfEmpty, StateMachine: &counter{}, Transport: transport.NewNetwork(1).Transport("n1:1"),
		Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 1}, Logger: logger,
	}
	if path != "" {
		o.Store = must(boltlog.Open(path, boltlog.Options{Cluster: o.Cluster, Peer: o.ID}))
		defer func() { check(o.Store.Close()) }()
	}
	n, err := node.Start(o)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	use(ctx, n)
	return n.Stop(ctx)
}

func add(ctx context.Context, n *node.Node, commands, size int) {
	for range commands {
		must(n.Apply(ctx, make([]byte, size)))
	}
}

// moveLog founds the group in oldLog, and continues it in a copy.
func moveLog() {
	check(os.Mkdir("n1", 0o700))
	check(run(oldLog, nil, func(ctx context.Context, n *node.Node) { add(ctx, n, 1, 1) }))
	check(os.WriteFile(newLog, must(os.ReadFile(oldLog)), 0o600))
	check(run(newLog, nil, func(ctx context.Context, n *node.Node) {
		add(ctx, n, 1, 1)
		time.Sleep(time.Minute) // the record is written in the background
	}))
}

// makeMistakes starts a copy of the member's directory with the wrong logs.
func makeMistakes() {
	quiet := slog.New(slog.DiscardHandler)
	inCopy(func() {
		err := run(oldLog, quiet, func(context.Context, *node.Node) {})
		if err == nil || !strings.Contains(err.Error(), "is outdated") {
			log.Fatalf("the start with the outdated log returns %v", err)
		}
	})
	inCopy(func() {
		check(os.RemoveAll("n1/snapshot")) // otherwise a snapshot would show that the member has had a log
		check(run("", quiet, func(ctx context.Context, n *node.Node) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			if _, err := n.Apply(ctx, []byte("x")); !errors.Is(err, raft.ErrNoLeader) {
				log.Fatalf("a command for the member without its log returns %v", err)
			}
		}))
	})
}

func inCopy(f func()) {
	check(os.CopyFS("copy/n1", os.DirFS("n1")))
	check(os.Chdir("copy"))
	f()
	check(os.Chdir(".."))
	check(os.RemoveAll("copy"))
}

func runRound(round int) {
	if round == 0 {
		moveLog()
	}
	makeMistakes()
	check(run(newLog, nil, func(ctx context.Context, n *node.Node) {
		must(n.Read(ctx))
		if got, want := n.StateMachine().(*counter).Load(), int64(2+round*(burst+small)); got != want {
			log.Fatalf("the member has applied %d commands, not %d", got, want)
		}
		add(ctx, n, burst, 1<<20)
		add(ctx, n, 1, 1)
		must(n.Snapshot(ctx))
		add(ctx, n, small-1, 1)
		time.Sleep(20 * time.Minute)
	}))
	// On Windows, a bbolt log keeps its size.
	if size := must(os.Stat(newLog)).Size(); size > burst<<20/2 && runtime.GOOS != "windows" {
		log.Fatalf("the log still has %d bytes", size)
	}
}

func main() {
	log.SetFlags(log.Lshortfile)
	check(os.Chdir(os.Args[1]))
	round := must(strconv.Atoi(os.Args[2]))
	// Only a test can have virtual time.
	testing.Main(nil, []testing.InternalTest{{Name: "Round", F: func(t *testing.T) {
		synctest.Test(t, func(*testing.T) {
			runRound(round)
			os.Exit(0)
		})
	}}}, nil, nil)
}

func check(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
