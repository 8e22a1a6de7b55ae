// This program checks what its earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	founded DIR N    where N is the number of earlier rounds
//
// It has two groups of plain state machines, which have begun with existing data. The founder of the first group never
// compacts its log. In the second group, a follower is left with a gap between its snapshot and its log.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const existingData = "existing data"

var (
	// ctx has a timeout that only ends a run that is stuck.
	ctx     context.Context
	network = transport.NewNetwork(1)
)

// member has a text as its state. A command appends itself to that text, unless it is a retry.
type member struct {
	node *node.Node
	text atomic.Pointer[string]
	// gapEnd, unless it is 0, is the index of a gap after which snapshots fail.
	gapEnd atomic.Uint64
}

func (m *member) Apply(e raft.Entry) any {
	m.text.Store(new(strings.TrimSuffix(*m.text.Load(), string(e.Data)) + string(e.Data)))
	return nil
}

func (m *member) Snapshot() (fsm.Saver, error) {
	if end := raft.Index(m.gapEnd.Load()); end > 0 && m.node.Status().First >= end {
		return nil, errors.New("this member keeps its gap")
	}
	return fsm.Bytes(*m.text.Load()), nil
}

func (m *member) Restore(r fsm.SnapshotReader) error {
	text, err := io.ReadAll(r)
	m.text.Store(new(string(text)))
	return err
}

func peer(id string) raft.Peer { return raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"} }

func start(id, founder, text string, first raft.Index) *member {
	m := &member{}
	m.text.Store(&text)
	var err error
	m.node, err = node.Start(node.Options{
		ID: peer(id).ID, Cluster: "golden", Dir: id, Peers: []raft.Peer{peer(founder)}, FirstIndex: first,
		Transport: network.Transport(peer(id).Addr), StateMachine: m,
	})
	check(err)
	return m
}

// continueGroup starts the members of a group, adds those that are new, and writes the round's number.
func continueGroup(name string, size, round int) []*member {
	founder, text := name+"1", ""
	if round == 0 {
		text = existingData
	}
	members := []*member{start(founder, founder, text, 2)}
	var changes []node.Change
	for i := 2; i <= size; i++ {
		id := fmt.Sprint(name, i)
		if _, err := os.Stat(id); err != nil {
			changes = append(changes, node.Add(peer(id)))
		}
		members = append(members, start(id, founder, "", 0))
	}
	for _, change := range changes {
		until(func() error { _, err := members[0].node.ChangePeers(ctx, change); return err })
	}
	until(func() error { _, err := members[0].node.Apply(ctx, fmt.Append(nil, " ", round)); return err })
	want := existingData
	for i := range round + 1 {
		want += fmt.Sprint(" ", i)
	}
	for _, m := range members {
		until(func() error { _, err := m.node.Read(ctx); return err })
		if got := *m.text.Load(); got != want {
			log.Fatalf("%s has %q, not %q", m.node.Status().ID, got, want)
		}
	}
	return members
}

// leaveGap restores the group's own state with a distant index. A follower takes only the snapshot before the gap.
func leaveGap(members []*member, index raft.Index) {
	ahead := start("ahead", "ahead", *members[0].text.Load(), index)
	var backup bytes.Buffer
	until(func() error { backup.Reset(); _, err := ahead.node.Backup(ctx, &backup); return err })
	check(ahead.node.Stop(ctx))
	check(os.RemoveAll("ahead"))

	until(func() error {
		_, err := members[0].node.TransferLeadership(ctx, members[0].node.Status().ID)
		return err
	})
	follower := members[1]
	follower.gapEnd.Store(uint64(index))
	until(func() error { return members[0].node.Restore(ctx, bytes.NewReader(backup.Bytes())) })
	until(func() error { _, err := follower.node.Read(ctx); return err })
}

func main() {
	log.SetFlags(log.Lshortfile)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	check(os.Chdir(os.Args[1]))
	round, err := strconv.Atoi(os.Args[2])
	check(err)

	continueGroup("founded", 2+round, round)
	// With two voters, nothing is committed unless the follower with the gap takes part.
	leaveGap(continueGroup("skipped", 2, round), raft.Index(round+1)<<40)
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
