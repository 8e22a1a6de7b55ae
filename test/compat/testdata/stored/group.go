package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// journal is the state machine. It lists its commands, and returns their number.
type journal struct {
	mu       sync.Mutex
	commands []string
}

func (j *journal) Apply(e raft.Entry) any {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.commands = append(j.commands, string(bytes.TrimRight(e.Data, "\x00")))
	return len(j.commands)
}

func (j *journal) Snapshot() (fsm.Saver, error) {
	state, err := json.Marshal(j.commands)
	return fsm.Bytes(state), err
}

func (j *journal) Digest() (fsm.Saver, error) { return j.Snapshot() }

func (j *journal) Restore(r fsm.SnapshotReader) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return json.NewDecoder(r).Decode(&j.commands)
}

// replica is a running member with its state.
type replica struct {
	*node.Node
	state *journal
}

func (r replica) read() (commands []string) {
	until(func() error { _, err := r.Read(ctx); return err })
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return slices.Clone(r.state.commands)
}

// written is how many commands "write" leaves in each group. The first command is the ID of a session. Each other
// command has its group and its position, which is also its sequence number in that session.
const written = 10

func (r replica) command(position int) string { return fmt.Sprint(r.Status().Group, position) }

func (r replica) apply(session string, position int, command string) {
	var result node.Result
	until(func() (err error) {
		result, err = r.Apply(ctx, []byte(command), node.Once(raft.SessionID(session), uint64(position)))
		return err
	})
	check(expect(result.Value == position, "%s has the result %v", r.command(position), result.Value))
}

// requireCommands checks that the replica has exactly the first n commands, and returns the ID of the session.
func (r replica) requireCommands(n int) (session string) {
	got := r.read()
	check(expect(len(got) == n, "%v has %d commands, want %d: %q", r.Status(), len(got), n, got))
	for i, command := range got[1:] {
		check(expect(command == r.command(i+2), "%v has the commands %q", r.Status(), got))
	}
	return got[0]
}

func (r replica) change(changes ...node.Change) {
	until(func() error { _, err := r.ChangePeers(ctx, changes...); return err })
}

// restore loads a backup into a new group.
func (r replica) restore(file string) {
	backup := must(os.ReadFile(file))
	until(func() error { return r.Restore(ctx, bytes.NewReader(backup)) })
}

type group []replica

// fill writes the commands. Half way through, it calls midway.
func (g group) fill(midway func()) {
	var s *node.Session
	until(func() (err error) { s, err = g[0].NewSession(ctx); return err })
	session := string(s.ID())
	g[0].apply(session, 1, session)
	for position := 2; position <= written; position++ {
		if position == written/2 {
			midway()
		}
		g[0].apply(session, position, g[0].command(position))
	}
	g.catchUp()
}

func (g group) catchUp() {
	for _, r := range g {
		r.read()
	}
}

func (g group) snapshot() {
	g.catchUp()
	for _, r := range g {
		must(r.Snapshot(ctx))
	}
}

// resume checks that every member has all commands and the last result, and then adds a command.
func (g group) resume(round int) {
	var session string
	for _, r := range g {
		session = r.requireCommands(written + round)
		r.apply(session, written+round, r.command(written+round)) // a retry, which must return the stored result
	}
	g[0].apply(session, written+round+1, g[0].command(written+round+1))
	for _, r := range g {
		r.requireCommands(written + round + 1)
	}
}

// compacting makes a log begin at the newest snapshot.
var compacting = node.SnapshotPolicy{Keep: 1, TrailingEntries: -1}
