package mistakes

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file tests that a leader rejects commands that some member's application can't execute yet. Each member reports
// a schema, which here is a string with one letter per supported command type. The application's version number never
// changes, so the leader must rely on the schemas alone.

// RunSchemas simulates rolling upgrades to application releases that add new command types. It returns how often each
// event occurred.
func RunSchemas(env Env) map[string]int {
	w := newWorld(env)
	w.kinds = map[uint64]string{}
	conf := w.bootstrapMixed()
	w.finishRelease(&conf, "ab")

	w.wantedKind = "c"
	all := w.shuffled(conf.Voters)
	for _, m := range all[1:] {
		m.release("abc")
		w.storm(4)
	}
	w.calm()
	if w.awaitLeader(0) == all[0] {
		all[0].cutOff(3 * election)
	}
	w.pass(5 * election)
	if w.awaitLeader(0) != all[0] {
		w.count("a new program leads")
	}
	all[0].stop()
	for _, m := range all[1:] {
		m.restart()
	}
	// Only all[0] lacks support for the new command type, and it is down. The leader must keep rejecting such commands,
	// although it has not heard from all[0] since restarting.
	w.pass(5 * election)
	w.finishRelease(&conf, "abc")

	w.releaseUnused(&conf, "abcd")
	w.shuffled(conf.Voters)[0].release("abc")
	w.count("rolls a member back")
	w.tryKind(&conf, "d")
	w.finishRelease(&conf, "abcd")

	w.releaseUnused(&conf, "abcde")
	joiner := w.newMachine()
	joiner.release("abcd")
	w.mustChange(message.Edit{Kind: message.EditAdd, Peers: []raft.Peer{joiner.Peer}})
	w.count("adds an old program")
	conf = w.awaitWhole(0)
	w.tryKind(&conf, "e")
	w.finishRelease(&conf, "abcde")
	return w.counts
}

// bootstrapMixed starts a group in which one member's application is too old for a command type that clients send from
// the start.
func (w *world) bootstrapMixed() raft.Configuration {
	for range [...]int{3, 3, 5}[w.draw.Pick(3)] {
		m := w.newMachine()
		m.schema, w.peers = "ab", append(w.peers, m.Peer)
	}
	old := w.shuffled(w.peers)[0]
	old.schema, w.wantedKind = "a", "b"
	w.calm()
	for end := w.Now() + waitLimit; w.leader(0) == nil && w.Now() < end; {
		w.RunUntil(w.Now() + 100*time.Microsecond)
	}
	// Briefly disconnect the member with the old application. The leader must reject the new command type while it does
	// not know whether that member supports it.
	old.cutOff(heartbeat)
	for end := w.Now() + waitLimit; len(w.acked) == 0 && w.Now() < end; {
		w.machines[w.draw.Pick(len(w.machines))].write()
		w.RunUntil(w.Now() + 2*time.Millisecond)
	}
	w.pass(election)
	return w.awaitWhole(0)
}

func (m *machine) release(schema string) {
	m.w.Note(m.index, "is given the schema "+schema)
	m.schema = schema
	m.restart()
}

// releaseUnused upgrades every member's application to support the command types in schema. Clients don't send the new
// types yet.
func (w *world) releaseUnused(conf *raft.Configuration, schema string) {
	for _, m := range w.shuffled(conf.Voters) {
		m.release(schema)
		w.storm(2)
	}
	w.awaitSchemas(conf)
}

// tryKind waits until all members know each other's supported command types. It then makes clients send a type that
// some member lacks, under random faults.
func (w *world) tryKind(conf *raft.Configuration, kind string) {
	w.awaitSchemas(conf)
	w.wantedKind = kind
	w.pass(election)
	w.storm(8)
}

// finishRelease upgrades the remaining members to the release that supports the command types in schema. It then waits
// until a command of the newly added type is applied.
func (w *world) finishRelease(conf *raft.Configuration, schema string) {
	for _, m := range w.shuffled(conf.Voters) {
		if m.schema != schema {
			m.release(schema)
		}
	}
	w.awaitSchemas(conf)
	w.await(understood, "the new command is accepted once all members know it", func() bool {
		command := w.awaitLeader(0).write()
		w.RunUntil(w.Now() + heartbeat)
		_, acked := w.acked[command]
		return acked && w.kinds[command] == w.wantedKind
	})
}

// awaitSchemas waits until every member knows the current schema (the supported command types) of every other member,
// as invariant I70 requires.
func (w *world) awaitSchemas(conf *raft.Configuration) {
	w.calm()
	// Let the messages in flight arrive. They may carry outdated lists of the command types that their senders support.
	w.pass(2 * election)
	w.await(described, "all members know the schemas of all", func() bool {
		return !slices.ContainsFunc(conf.Voters, func(p raft.Peer) bool {
			return slices.ContainsFunc(conf.Voters, func(q raft.Peer) bool {
				noted := w.machine(p.ID).state.Configuration.Schemas
				return !slices.ContainsFunc(noted, func(s raft.Schema) bool {
					return s.Data == w.machine(q.ID).schema && slices.Contains(s.Members, q.ID)
				})
			})
		})
	})
}

// drawKind randomly gives half of all commands the command type under test.
func (w *world) drawKind(command uint64) {
	if w.wantedKind != "" && w.draw.Chance(0.5) {
		w.kinds[command] = w.wantedKind
	}
}

// commandCheck returns the callback for core.Options.CheckCommand, which rejects a command whose type a member does not
// support. It returns nil if the scenario uses no command types.
func (m *machine) commandCheck() func([]byte, string, uint32) error {
	if m.schema == "" {
		return nil
	}
	return func(cmd []byte, schema string, _ uint32) error {
		if !strings.Contains(schema, m.w.kinds[binary.BigEndian.Uint64(cmd)]) {
			return errors.New("there is no such command")
		}
		return nil
	}
}

// checkKind checks that the machine's application release supports the type of a command that it applies (invariant
// I71).
func (m *machine) checkKind(command uint64) {
	kind := m.w.kinds[command]
	m.w.check(strings.Contains(m.schema, kind), understood,
		"m%d, with the schema %s, gets command %d of kind %s", m.index, m.schema, command, kind)
}
