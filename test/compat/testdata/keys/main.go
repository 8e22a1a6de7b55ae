// This program checks that the idempotency keys of its earlier rounds are recognized, and adds a round.
//
//	keys DIR N    where N is the number of earlier rounds
//
// The keys come from service.Once. Each round has keys in the snapshots, and keys that are only in the logs. The first key
// has a session, because a member was missing. n1 is durable, and stops gracefully, so it leaves the file
// session-results. The other members are left as after a crash.
//
// A group remembers a key for an hour at most. So the program runs in virtual time, in which round N begins at minute N.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const (
	// ledgerFile has the requests of all earlier rounds, as JSON.
	ledgerFile   = "ledger.json"
	databaseFile = "database"
)

var (
	// ctx has a timeout that only ends a run that is stuck.
	ctx    context.Context
	voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
)

// counter counts its commands, and returns the count.
type counter struct {
	mu    sync.Mutex
	count int
	// path names the file in which a durable counter keeps its state. It is empty for any other counter.
	path string
}

func (c *counter) get() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count
}

func (c *counter) set(count int, index raft.Index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count = count
	if c.path != "" {
		check(os.WriteFile(c.path, fmt.Append(nil, count, uint64(index)), 0o600))
	}
}

func (c *counter) Apply(e raft.Entry) any {
	c.set(c.get()+1, e.Index)
	return c.get()
}

func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(strconv.Itoa(c.get())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	c.set(must(strconv.Atoi(string(must(io.ReadAll(r))))), r.Meta().Last.Index)
	return nil
}

type durableCounter struct{ *counter }

func (c durableCounter) Applied() (index raft.Index, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	text, err := os.ReadFile(c.path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	_, err = fmt.Sscan(string(text), &c.count, &index)
	return index, err
}

type member struct {
	*node.Node
	state *counter
}

func start(network *transport.Network, p raft.Peer) member {
	state := &counter{}
	var machine fsm.StateMachine = state
	if p.ID == "n1" {
		state.path, machine = databaseFile, durableCounter{state}
	}
	return member{must(node.Start(node.Options{
		ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: voters, Transport: network.Transport(p.Addr),
		StateMachine: machine, Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 1},
	})), state}
}

// request is a write with an idempotency key, and its first result.
type request struct {
	Key, Scope, Expires string

	Count int
	Index raft.Index
}

func (r request) once() node.ApplyOption {
	header := http.Header{"Idempotency-Key": {r.Key}, "Idempotency-Expires": {r.Expires}}
	return service.Once(&http.Request{Header: header}, r.Scope)
}

// send returns r with the result that a member gives.
func (r request) send(m member) request {
	until(func() error {
		result, err := m.Apply(ctx, []byte("add"), r.once())
		r.Count, _ = result.Value.(int)
		r.Index = result.Index
		return err
	})
	return r
}

type ledger []request

// addKeys sends one request with each form of a key.
func (l *ledger) addKeys(m member) {
	key := fmt.Sprint("k", len(*l))
	expires := time.Now().Add(30 * time.Minute).UTC().Format(http.TimeFormat)
	for _, r := range []request{{Key: key}, {Key: key, Scope: "user"}, {Key: `"a \"` + key + `"`}, {Key: key + "e", Expires: expires}} {
		*l = append(*l, r.send(m))
	}
}

// verify repeats every request on a member, and requires its first result.
func (l ledger) verify(m member) {
	id := m.Status().ID
	for _, want := range l {
		if got := want.send(m); got != want {
			log.Fatalf("%s answers %+v to the retry of %+v", id, got, want)
		}
	}
	if _, err := m.Apply(ctx, []byte("other"), l[len(l)-1].once()); !errors.Is(err, typed.ErrKeyReused) {
		log.Fatalf("%s answers %v to another command with a used key", id, err)
	}
	if got := m.state.get(); got != len(l) {
		log.Fatalf("%s has applied %d commands for %d keys", id, got, len(l))
	}
}

func runRound(round int) {
	time.Sleep(time.Duration(round) * time.Minute)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	network := transport.NewNetwork(1)
	members := []member{start(network, voters[0]), start(network, voters[1])}
	var l ledger
	if round == 0 {
		l = append(l, request{Key: "session"}.send(members[0]))
	} else {
		check(json.Unmarshal(must(os.ReadFile(ledgerFile)), &l))
	}
	members = append(members, start(network, voters[2]))
	for _, m := range members {
		l.verify(m)
	}

	// Submit refuses a key until the group can store it without a session.
	first := request{Key: fmt.Sprint("submitted", round)}
	until(func() error {
		done := make(chan error, 1)
		members[0].Submit([]byte("add"), func(_ node.Result, err error) { done <- err }, first.once())
		return <-done
	})
	l = append(l, first.send(members[0]))
	l.addKeys(members[0])
	for _, m := range members {
		l.verify(m)
		until(func() error { _, err := m.Snapshot(ctx); return err })
	}
	l.addKeys(members[1])
	for _, m := range members {
		l.verify(m)
	}
	check(members[0].Stop(ctx))
	must(os.Stat("n1/session-results"))
	check(os.WriteFile(ledgerFile, must(json.Marshal(l)), 0o600))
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
