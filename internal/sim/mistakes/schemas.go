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

// In this file a schema is a string with one letter for each kind of command that a program knows. No release raises
// the version, so only the schemas prevent a member from getting a command that its program does not know.

// RunSchemas plays an operator whose releases add commands. It returns what has occurred.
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
	w.pass(5 * election) // all[0] must block the new command while it is down, even for a leader that never heard from it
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

// bootstrapMixed starts a group in which one member lacks a command that clients send from the start.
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
	old.cutOff(heartbeat) // so that the others could commit before it has reported its schema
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

// releaseUnused upgrades all members to a schema whose new command no client sends yet.
func (w *world) releaseUnused(conf *raft.Configuration, schema string) {
	for _, m := range w.shuffled(conf.Voters) {
		m.release(schema)
		w.storm(2)
	}
	w.awaitSchemas(conf)
}

// tryKind waits until the configuration has every member's schema, and then lets clients send commands of the given
// kind during a storm of faults. Some member does not know that kind.
func (w *world) tryKind(conf *raft.Configuration, kind string) {
	w.awaitSchemas(conf)
	w.wantedKind = kind
	w.pass(election)
	w.storm(8)
}

// finishRelease upgrades the members that lag, and waits until the new command is applied.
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

// awaitSchemas checks I70 for schemas: every member must learn the current schema of every other member.
func (w *world) awaitSchemas(conf *raft.Configuration) {
	w.calm()
	w.pass(2 * election) // until no report from an earlier program is still in flight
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

// drawKind gives a command, with a probability of one half, the kind that is being rolled out.
func (w *world) drawKind(command uint64) {
	if w.wantedKind != "" && w.draw.Chance(0.5) {
		w.kinds[command] = w.wantedKind
	}
}

// commandCheck returns core.Options.CheckCommand for a machine.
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

// checkKind checks I71 for an applied command: the machine's program must know the command's kind.
func (m *machine) checkKind(command uint64) {
	kind := m.w.kinds[command]
	m.w.check(strings.Contains(m.schema, kind), understood,
		"m%d, with the schema %s, gets command %d of kind %s", m.index, m.schema, command, kind)
}
