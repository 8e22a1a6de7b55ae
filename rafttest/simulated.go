package rafttest

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// simulated wraps the user's state machine on a simulated member. It forwards all calls, and tracks which entries the
// state machine has applied.
type simulated struct {
	*simulation
	id      raft.PeerID
	machine fsm.StateMachine
	at      *historyNode
	// from is the log position of the last restored snapshot, or else the start of the log.
	from *historyNode
	// pinned is the snapshot that the simulator has not asked to save yet, or nil.
	pinned *pinned
}

// start returns a new state machine for a member.
func (r *simulation) start(member int) fsm.StateMachine {
	if before := r.members[member]; before != nil {
		before.close()
	}
	m := &simulated{simulation: r, id: raft.PeerID(fmt.Sprintf("n%d", member+1)), at: r.history[0],
		from: r.history[0]}
	m.do("the function that creates it", func() error {
		m.machine = r.machine()
		return nil
	})
	r.members[member] = m
	return m
}

func (m *simulated) close() {
	m.release()
	discard(m.machine)
}

func (m *simulated) release() {
	m.pinned.release()
	m.pinned = nil
}

// do advances the virtual time by a second, and runs f, a call to the user's state machine. An error or panic fails the
// simulation, and later calls are skipped.
func (m *simulated) do(what string, f func() error) {
	if m.failure != "" {
		return
	}
	time.Sleep(time.Second)
	m.call.Store(&call{what, time.Now()})
	returned := false
	defer func() {
		m.call.Store(nil)
		if p := recover(); p != nil {
			m.fail("the state machine panics in %s: %v\n%s", what, p, debug.Stack())
		} else if !returned {
			m.fail("%s has ended the goroutine, as t.Fatal does", what)
		}
	}()
	watchdog.calls.Add(1)
	var err error
	m.pinned.during(0, func() { err = f() })
	returned = true
	if err != nil {
		m.fail("%s: %v", what, err)
	}
}

func (m *simulated) fail(format string, args ...any) {
	m.failure, m.failed = fmt.Sprintf(format, args...), m.at
}

func (m *simulated) Apply(e raft.Entry) any {
	command := commandText(m.machine, e.Data)
	m.do(fmt.Sprintf("Apply of entry %d (%s)", e.Index, command), func() error {
		next, isNew := m.next(m.at, event{Entry: e, by: m.id})
		m.at = next // set first, so that a panic is attributed to this entry
		if isNew {
			var n note
			n, next.refused = panicsOnTrial(m.machine, e)
			if next.refused {
				m.notes.add(n)
			}
			next.Data = refuseDuplicate(m.machine, e)
		}
		if next.refused {
			return nil
		}
		e.Data = next.Data
		result, err := applyOne(m.machine, e)
		switch got := resultText(m.machine, e.Data, result); {
		case isNew:
			next.result = got
		case m.mismatch == "":
			m.mismatch = next.compare(m.id, m.machine, result)
			// Two members may have returned different results because of a faulty snapshot. Mark the entries at which
			// snapshots were restored, so that the later diagnosis tests a restore at each.
			if m.mismatch != "" {
				m.mismatched = next
				for _, at := range m.restoredNodes {
					at.restored = true
				}
			}
		}
		return err
	})
	// There is no need to return the result of the user's state machine, because the simulator would ignore it.
	return nil
}

// OnConfiguration implements fsm.ConfigurationWatcher. It forwards c to the user's state machine, and adds c to the
// history of applied entries if it is new. After a Restore, c is the snapshot's configuration, which the history
// already has.
func (m *simulated) OnConfiguration(c raft.Configuration) {
	m.do("OnConfiguration", func() error {
		// The simulator does not know the version of the user's application, so fill it in here.
		if _, ok := m.machine.(typedMachine); ok {
			c.Version = versionOf(m.machine)
		}
		if c.Index > m.at.configured {
			e := raft.Entry{Index: c.Index, Kind: raft.EntryConfiguration, Term: m.at.Term, Time: m.at.Time}
			m.at, _ = m.next(m.at, event{Entry: e, configuration: c})
		}
		configure(m.machine, c)
		return nil
	})
}

// applyOne applies a single entry, with ApplyBatch if m has that method. It passes a copy, because a buggy state
// machine may modify the data.
func applyOne(m fsm.StateMachine, e raft.Entry) (any, error) {
	given := copied([]raft.Entry{e})
	batcher, ok := m.(fsm.BatchApplier)
	if !ok {
		return m.Apply(given[0]), nil
	}
	var b fsm.Batch
	b.Reset(given)
	err := batcher.ApplyBatch(&b)
	return b.Result(0), err
}

// Snapshot implements fsm.StateMachine.
func (m *simulated) Snapshot() (fsm.Saver, error) {
	m.release()
	m.do("Snapshot", func() (err error) {
		m.pinned, err = pin(m.machine)
		return err
	})
	return &saver{m, m.at}, nil
}

// saver writes a snapshot of the user's state machine, together with the log position at which it was taken. Restore
// uses the position to know which entries the state includes.
type saver struct {
	m  *simulated
	at *historyNode
}

// savedMoment is a simulated member's snapshot, which is stored as JSON. Stream and Files are the data that the user's
// state machine has saved. Moment says when the snapshot was taken, as an index into simulation.history.
type savedMoment struct {
	Moment int
	Stream []byte
	Files  map[string][]byte
}

// Save implements fsm.Saver.
func (s *saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	saved := savedMoment{Moment: s.at.number}
	held := s.m.pinned
	s.m.pinned = nil
	defer held.release() // after a failure, the Saver is not written
	s.m.do("Save", func() error {
		c, err := held.write()
		if err == nil {
			saved.Stream, saved.Files = c.stream, c.files
		}
		return err
	})
	b, err := json.Marshal(saved)
	if err == nil {
		_, err = w.Write(b)
	}
	return err
}

// Release implements fsm.Saver. The simulator does not call it.
func (s *saver) Release() {}

// Restore implements fsm.StateMachine.
func (m *simulated) Restore(r fsm.SnapshotReader) error {
	var saved savedMoment
	if err := json.NewDecoder(r).Decode(&saved); err != nil {
		return err
	}
	m.at = m.history[saved.Moment]
	m.from, m.restoredNodes = m.at, append(m.restoredNodes, m.at)
	m.restores.add(m.at.Index, r.Meta().Time)
	c := &content{stream: saved.Stream, files: saved.Files}
	m.do(fmt.Sprintf("Restore of the snapshot at entry %d", m.at.Index), func() error {
		return m.machine.Restore(c.reader(r.Meta()))
	})
	return nil
}
