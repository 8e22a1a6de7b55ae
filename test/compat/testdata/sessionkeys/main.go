// This program retries the idempotency keys of its earlier rounds, and adds a round.
//
//	sessionkeys DIR N    where N is the number of earlier rounds
//
// Only release 15 can run round 0. In that round n3 stops before the first key, so that every key gets a session of its
// own, and OnceByRequest leaves out the hash of its request. Half of the keys are in the snapshot of n1 and in a
// backup. n2 has all of them only in its log, and n3 has none. The members are left as after a crash.
//
// A group remembers a key for an hour at most. So the program runs in virtual time, in which round N begins at minute N.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	// ledgerFile has the requests of all earlier rounds, as JSON.
	ledgerFile = "ledger.json"
	// backupFile has the first keysInBackup keys.
	backupFile   = "backup"
	keysInBackup = 3
)

var (
	// ctx has a timeout that only ends a run that is stuck.
	ctx     context.Context
	network *transport.Network
	voters  = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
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

func options(p raft.Peer, peers []raft.Peer) node.Options {
	return node.Options{
		ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: peers, Transport: network.Transport(p.Addr),
		StateMachine: &counter{}, Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 1},
	}
}

func start(p raft.Peer) *node.Node { return must(node.Start(options(p, voters))) }

// request is a write with an idempotency key, and its first result.
type request struct {
	Key       string
	Expires   time.Time
	ByRequest bool

	Count int
	Index raft.Index
}

func (r request) once() node.ApplyOption {
	if r.ByRequest {
		return node.OnceByRequest(r.Key, r.Expires, []byte("request"))
	}
	return node.OnceByKey(r.Key, r.Expires)
}

// send returns r with the result that a member gives.
func (r request) send(n *node.Node) request {
	until(func() error {
		result, err := n.Apply(ctx, []byte("add"), r.once())
		r.Count, _ = result.Value.(int)
		r.Index = result.Index
		return err
	})
	return r
}

type ledger []request

// addKeys sends one request with each form of a key.
func (l *ledger) addKeys(n *node.Node) {
	for _, r := range []request{{}, {Expires: time.Now().Add(30 * time.Minute)}, {ByRequest: true}} {
		r.Key = fmt.Sprint("k", len(*l))
		*l = append(*l, r.send(n))
	}
}

// verify repeats every request on each member, and requires its first result.
func (l ledger) verify(members ...*node.Node) {
	for _, n := range members {
		id := n.Status().ID
		for _, want := range l {
			if got := want.send(n); got.Count != want.Count || got.Index != want.Index {
				log.Fatalf("%s answers %+v to the retry of %+v", id, got, want)
			}
		}
		// The session of a key has no hash of a request, so only the command identifies a retry.
		for _, r := range l[:keysInBackup] {
			if _, err := n.Apply(ctx, []byte("other"), r.once()); !errors.Is(err, raft.ErrKeyReused) {
				log.Fatalf("%s answers %v to another command with the key of %+v", id, err, r)
			}
		}
		until(func() error { _, err := n.Read(ctx); return err })
		if got := n.StateMachine().(*counter).Load(); got != int64(len(l)) {
			log.Fatalf("%s has applied %d commands for %d keys", id, got, len(l))
		}
	}
}

func firstRound() (l ledger) {
	n1, n2, n3 := start(voters[0]), start(voters[1]), start(voters[2])
	until(func() error { _, err := n3.Read(ctx); return err })
	check(n3.Stop(ctx))
	time.Sleep(20 * time.Second)

	l.addKeys(n1)
	l.verify(n1, n2)
	until(func() error { _, err := n1.Snapshot(ctx); return err })
	var backup bytes.Buffer
	must(n1.Backup(ctx, &backup))
	check(os.WriteFile(backupFile, backup.Bytes(), 0o600))
	l.addKeys(n2)
	l.verify(n1, n2)

	// Release 15 refuses this call as long as keys get sessions.
	done := make(chan error, 1)
	n1.Submit([]byte("add"), func(_ node.Result, err error) { done <- err }, node.OnceByKey("probe", time.Time{}))
	if err := <-done; !errors.Is(err, raft.ErrVersion) {
		log.Fatalf("the keys have no sessions: Submit with a key gives %v", err)
	}
	return l
}

func laterRound(round int) (l ledger) {
	check(json.Unmarshal(must(os.ReadFile(ledgerFile)), &l))
	p := raft.Peer{ID: raft.PeerID(fmt.Sprint("imported-", round)), Addr: "imported:1"}
	o := options(p, []raft.Peer{p})
	must(node.Import(o, bytes.NewReader(must(os.ReadFile(backupFile)))))
	l[:keysInBackup].verify(must(node.Start(o)))

	n1, n2 := start(voters[0]), start(voters[1])
	l.verify(n1, n2)
	l.addKeys(n2)
	n3 := start(voters[2])
	l.verify(n1, n2, n3)
	until(func() error { _, err := n1.Snapshot(ctx); return err })
	l.addKeys(n3)
	l.verify(n1, n2, n3)
	return l
}

func runRound(round int) {
	time.Sleep(time.Duration(round) * time.Minute)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	network = transport.NewNetwork(1)
	var l ledger
	if round == 0 {
		l = firstRound()
	} else {
		l = laterRound(round)
	}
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
