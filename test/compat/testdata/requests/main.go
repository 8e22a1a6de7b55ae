// This program checks what its earlier rounds have stored, and adds a round.
//
//	requests DIR N    where N is the number of earlier rounds
//
// The member n1 has a bbolt log, n2 has the default log, and n3 runs on a Host. All use Options.RememberCommit, so each
// leaves the file commit-index. Every command has a key and the hash of a request, from node.OnceByRequest. Each round
// has such keys in the snapshots, and keys that are only in the logs.
//
// A group remembers a key for an hour at most. So the program runs in virtual time, in which round N begins at minute N.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const keysPerRound = 8

var (
	// ctx has a timeout that only ends a run that is stuck.
	ctx    context.Context
	voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
)

// counter counts its commands, and returns the count.
type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any         { return int(c.Add(1)) }
func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Sprint(c.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var count int64
	_, err := fmt.Fscan(r, &count)
	c.Store(count)
	return err
}

type member struct {
	*node.Node
	stop func() error
}

func start(network *transport.Network, p raft.Peer) member {
	dir, link := string(p.ID), network.Transport(p.Addr)
	o := node.Options{
		Group: "g", Peers: voters, Bootstrap: node.BootstrapIfEmpty, StateMachine: &counter{},
		RememberCommit: true, FollowerCommit: true, Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 1},
	}
	if p.ID == "n3" {
		host := must(node.NewHost(node.HostOptions{ID: p.ID, Cluster: "golden", Dir: dir, Transport: link}))
		return member{must(host.Start(o)), func() error { return host.Stop(ctx) }}
	}
	o.ID, o.Cluster, o.Dir, o.Transport = p.ID, "golden", dir, link
	if p.ID == "n2" {
		n := must(node.Start(o))
		return member{n, func() error { return n.Stop(ctx) }}
	}
	check(os.MkdirAll(dir, 0o700))
	o.Store = must(boltlog.Open(filepath.Join(dir, "log.db"), boltlog.Options{Cluster: "golden", Peer: p.ID}))
	n := must(node.Start(o))
	return member{n, func() error { return errors.Join(n.Stop(ctx), o.Store.Close()) }}
}

// expectCount requires that a read sees so many commands.
func (m member) expectCount(want int, options ...node.ReadOption) {
	until(func() error { _, err := m.Read(ctx, options...); return err })
	if got := m.StateMachine().(*counter).Load(); got != int64(want) {
		log.Fatalf("%s has applied %d commands, not %d", m.Status().ID, got, want)
	}
}

// send sends the request with the given number, which is also the result of its first command.
func (m member) send(number int, command string) {
	key, request := fmt.Sprint("key", number), fmt.Append(nil, "request", number)
	until(func() error {
		result, err := m.Apply(ctx, []byte(command), node.OnceByRequest(key, time.Time{}, request))
		if errors.Is(err, typed.ErrKeyReused) || (err == nil && result.Value != number) {
			log.Fatalf("%s answers %v, %v to request %d", m.Status().ID, result.Value, err, number)
		}
		return err
	})
}

// verify requires that the first requests are recognized by their hashes, and not by their commands.
func (m member) verify(requests int) {
	for number := 1; number <= requests; number++ {
		m.send(number, "a command with new IDs")
		other := node.OnceByRequest(fmt.Sprint("key", number), time.Time{}, []byte("another request"))
		if _, err := m.Apply(ctx, []byte("add"), other); !errors.Is(err, typed.ErrKeyReused) {
			log.Fatalf("%s answers %v to another request with key %d", m.Status().ID, err, number)
		}
	}
	m.expectCount(requests)
}

func runRound(round int) {
	time.Sleep(time.Duration(round) * time.Minute)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	network, sent := transport.NewNetwork(1), round*keysPerRound
	if round > 0 {
		// Without a quorum, only the file commit-index tells a member to apply the entries after its snapshot.
		for _, p := range voters {
			alone := start(network, p)
			alone.expectCount(sent, node.Mode(node.Stale))
			check(alone.stop())
		}
	}

	var members []member
	for _, p := range voters {
		members = append(members, start(network, p))
	}
	// Entries have the hash of a request only after the leader has heard that every member can read it.
	members[0].expectCount(sent)
	time.Sleep(5 * time.Second)
	addKeys := func() {
		for range keysPerRound / 2 {
			sent++
			members[sent%len(members)].send(sent, "add")
		}
		for _, m := range members {
			m.verify(sent)
		}
	}
	addKeys()
	for _, m := range members {
		until(func() error { _, err := m.Snapshot(ctx); return err })
	}
	addKeys()
	for i, m := range members {
		check(m.stop())
		must(os.Stat(filepath.Join(string(voters[i].ID), "commit-index")))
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

// until repeats a step that an election may interrupt.
func until(step func() error) {
	for err := step(); err != nil; err = step() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			check(err)
		}
	}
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
