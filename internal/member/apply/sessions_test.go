package apply

import (
	"encoding/gob"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// tape is a state machine that records the commands that it applies. The result is their number.
type tape struct {
	fsm.StateMachine
	commands []string
	result   func(command string) any // nil: their number
}

func (m *tape) Apply(e raft.Entry) any {
	if f, _, err := raft.DecodeFrame(e.AppendFrame(nil)); err != nil || f.Kind != raft.EntryCommand ||
		e.Kind != f.Kind || string(e.Data) != string(f.Data) {
		panic("not an ordinary command")
	}
	m.commands = append(m.commands, string(e.Data))
	if m.result != nil {
		return m.result(string(e.Data))
	}
	return len(m.commands)
}
func (m *tape) Snapshot() (fsm.Saver, error)     { return &film{}, nil }
func (m *tape) Restore(fsm.SnapshotReader) error { return nil }

// batchTape is a tape that applies batches.
type batchTape struct{ tape }

func (m *batchTape) ApplyBatch(b *fsm.Batch) error {
	if len(b.Entries) == 0 {
		return errors.New("nothing to apply")
	}
	for i := range b.Entries {
		b.SetResult(i, m.Apply(b.Entries[i]))
	}
	return nil
}

func sessionID(n int) raft.SessionID { return raft.SessionID(fmt.Sprintf("%016d", n)) }

func begin(n int) message.Session {
	return message.Session{Op: message.SessionBegin, ID: sessionID(n)}
}

// call is command number n of a session, whose sender has the answers to all before.
func call(session int, n uint64, command string) message.Session {
	return message.Session{Op: message.SessionCommand, ID: sessionID(session), Number: n,
		Answered: n - 1, Command: []byte(command)}
}

// sessionLog feeds an applier with entries of sessions.
type sessionLog struct {
	t    require.TestingT
	a    *Applier
	last raft.Index
}

func newSessionLog(t require.TestingT, m fsm.StateMachine) *sessionLog {
	return &sessionLog{t: t, a: New(m, 0)}
}

// apply applies entries in one call and returns their outcomes.
func (l *sessionLog) apply(list ...message.Session) (all []outcome) {
	var es []raft.Entry
	var ws []Waiter
	for i := range list {
		l.last++
		e, _ := raft.MakeEntry(nil, 1, l.last, raft.EntrySession, list[i].Append(nil))
		if list[i].Op == 0 { // an ordinary command
			e, _ = raft.MakeEntry(nil, 1, l.last, raft.EntryCommand, list[i].Command)
		}
		es, ws = append(es, e), append(ws, &outcome{})
	}
	require.NoError(l.t, l.a.Apply(es, ws))
	for _, w := range ws {
		require.Equal(l.t, 1, w.(*outcome).calls)
		all = append(all, *w.(*outcome))
	}
	return all
}

// reload takes a snapshot and continues from it with a new applier.
func (l *sessionLog) reload() {
	cut, err := l.a.Pin(true)
	require.NoError(l.t, err)
	photo := photoAt(cut.Last)
	photo.sessions, photo.meta.Time = cut.Sessions(), cut.Time
	l.a = NewWithLimits(l.a.machine, 0, l.a.sessions.limits)
	require.NoError(l.t, l.a.Restore(photo))
	require.Equal(l.t, cut.Sessions(), l.a.sessions.encode())
}

func TestRepeatedCommandIsAppliedOnce(t *testing.T) {
	for _, machine := range []fsm.StateMachine{&tape{}, &batchTape{}} {
		l := newSessionLog(t, machine)
		got := l.apply(begin(1), call(1, 1, "a"), message.Session{Command: []byte("plain")},
			call(1, 1, "a"), call(1, 2, "b"))
		first := outcome{raft.LogID{Term: 1, Index: 2}, 1, nil, 1}
		require.Equal(t, first, got[1])
		require.Equal(t, 2, got[2].value)
		require.Equal(t, first, got[3], "the answer to the first one")
		require.Equal(t, 3, got[4].value)
		l.reload()
		require.Equal(t, got[4], l.apply(call(1, 2, "b"))[0])
		late := l.apply(call(1, 1, "a"))[0]
		require.ErrorIs(t, late.err, raft.ErrSessionExpired)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(late.err))
	}
}

func TestSessionCommandsThatAreRefused(t *testing.T) {
	m := &tape{}
	l := newSessionLog(t, m)
	l.a = NewWithLimits(m, 0, SessionLimits{Sessions: 2, Answers: 3})
	refused := func(o raft.Outcome, is error, c message.Session) {
		t.Helper()
		before := len(m.commands)
		got := l.apply(c)[0]
		require.ErrorIs(t, got.err, is)
		require.Equal(t, o, raft.OutcomeOf(got.err))
		require.Len(t, m.commands, before)
	}
	refused(raft.Unknown, raft.ErrSessionExpired, call(1, 1, "a"))
	l.apply(begin(1), call(1, 1, "a"), begin(1), call(1, 1, "a"))
	require.Len(t, m.commands, 1, "a session does not begin twice")
	refused(raft.NotAppended, raft.ErrSessionExpired, call(1, 1, "another"))
	far := call(1, SessionWindow+2, "far")
	far.Answered = 1
	refused(raft.NotAppended, raft.ErrBusy, far)
	l.apply(message.Session{Op: message.SessionEnd, ID: sessionID(1)})
	refused(raft.Unknown, raft.ErrSessionExpired, call(1, 2, "b"))

	l.apply(begin(1), begin(2), call(1, 1, "a"), begin(3))
	refused(raft.Unknown, raft.ErrSessionExpired, call(2, 1, "used least recently"))
	for n := range uint64(3) {
		c := call(3, n+1, "b")
		c.Answered = 0
		l.apply(c)
	}
	refused(raft.Unknown, raft.ErrSessionExpired, call(1, 2, "too many answers are kept"))
	require.Equal(t, 3, l.a.sessions.answers)

	got := &outcome{}
	entry := raft.Entry{Term: 1, Index: l.last + 1, Kind: raft.EntrySession, Data: []byte("short")}
	require.NoError(t, l.a.Apply([]raft.Entry{entry}, []Waiter{got}))
	require.ErrorIs(t, got.err, raft.ErrCorrupt, "no member can read it, so they go on")
	for _, m := range []fsm.StateMachine{&tape{}, &batchTape{}} {
		a := New(m, 0)
		entry = raft.Entry{Term: 1, Index: 1, Kind: raft.EntrySession,
			Data: make([]byte, message.SessionHead)}
		require.ErrorContains(t, a.Apply([]raft.Entry{entry}, []Waiter{got}), "does not know",
			"other members may")
	}
}

// TestSessionsAnyOrder compares members that apply the same log: one by one, in batches, and with a
// restart from a snapshot now and then. A model says which commands take effect.
func TestSessionsAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		single, batch, restarted := &tape{}, &batchTape{}, &tape{}
		logs := []*sessionLog{newSessionLog(t, single), newSessionLog(t, batch),
			newSessionLog(t, restarted)}
		limits := SessionLimits{Sessions: rapid.IntRange(1, 4).Draw(t, "sessions"),
			Answers: rapid.IntRange(1, 8).Draw(t, "answers")}
		for _, l := range logs {
			l.a = NewWithLimits(l.a.machine, 0, limits)
		}
		var answers [3][]outcome
		for range rapid.IntRange(1, 20).Draw(t, "batches") {
			list := rapid.SliceOfN(rapid.Custom(drawSession), 1, 12).Draw(t, "entries")
			for i := range list {
				answers[0] = append(answers[0], logs[0].apply(list[i])...)
			}
			answers[1] = append(answers[1], logs[1].apply(list...)...)
			answers[2] = append(answers[2], logs[2].apply(list...)...)
			if rapid.Bool().Draw(t, "restart") {
				logs[2].reload()
			}
			require.LessOrEqual(t, len(logs[0].a.sessions.byID), limits.Sessions)
			require.LessOrEqual(t, logs[0].a.sessions.answers, max(limits.Answers, 3))
		}
		for i := range 2 {
			require.Equal(t, answers[0], answers[i+1])
			require.Equal(t, logs[0].a.sessions.encode(), logs[i+1].a.sessions.encode())
		}
		require.Equal(t, single.commands, batch.commands)
		require.Equal(t, single.commands, restarted.commands)
		require.Len(t, single.commands, countFresh(answers[0]))
	})
}

// countFresh counts the answers that came from the entry itself.
func countFresh(all []outcome) (n int) {
	for i, o := range all {
		if o.err == nil && o.value != nil && o.at.Index == raft.Index(i+1) {
			n++
		}
	}
	return n
}

func drawSession(t *rapid.T) message.Session {
	id := rapid.IntRange(1, 5).Draw(t, "id")
	switch rapid.IntRange(0, 9).Draw(t, "op") {
	case 0, 1:
		return begin(id)
	case 2:
		return message.Session{Op: message.SessionEnd, ID: sessionID(id)}
	case 3:
		return message.Session{Command: []byte("plain")}
	}
	n := rapid.Uint64Range(1, 6).Draw(t, "number")
	c := call(id, n, fmt.Sprintf("%d of %d", n, id))
	c.Answered = rapid.Uint64Range(n-min(n, 3), n-1).Draw(t, "answered")
	return c
}

type registered struct{ Total int64 }

type unregistered struct{ Total int64 }

func TestResultsSurviveASnapshot(t *testing.T) {
	gob.Register(registered{})
	for _, value := range []any{nil, true, false, 7, int64(-7), uint64(1 << 63), "text", "", []byte{1},
		[]byte{}, 2.5, uint8(3), []string{"a"}, registered{5}, unregistered{5}} {
		l := newSessionLog(t, &tape{result: func(string) any { return value }})
		first := l.apply(begin(1), call(1, 1, "a"))[1]
		require.Equal(t, first, l.apply(call(1, 1, "a"))[0])
		l.reload()
		l.reload()
		require.Equal(t, first, l.apply(call(1, 1, "a"))[0], "%T", value)
	}
	for _, value := range []any{[]unregistered{}, func() {}} {
		m := &tape{result: func(string) any { return value }}
		l := newSessionLog(t, m)
		l.apply(begin(1), call(1, 1, "a"))
		require.IsType(t, value, l.apply(call(1, 1, "a"))[0].value)
		l.reload()
		got := l.apply(call(1, 1, "a"))[0]
		require.ErrorIs(t, got.err, ErrNoResult)
		require.Equal(t, raft.Committed, raft.OutcomeOf(got.err))
		require.Len(t, m.commands, 1)
	}
}

// An error is the same one until the member restarts. Then errors.Is still matches it.
func TestRetriedCommandGetsTheSameError(t *testing.T) {
	no := errors.New("refused")
	l := newSessionLog(t, &tape{result: func(string) any { return no }})
	l.apply(begin(1), call(1, 1, "a"))
	require.Same(t, no, l.apply(call(1, 1, "a"))[0].value)
	for range 2 {
		l.reload()
		again := l.apply(call(1, 1, "a"))[0].value.(error)
		require.EqualError(t, again, "refused")
		require.ErrorIs(t, again, no)
	}
}

func TestResultsAreBounded(t *testing.T) {
	m := &tape{result: func(string) any { return make([]byte, maxResultBytes/4) }}
	l := newSessionLog(t, m)
	for s := range 6 {
		l.apply(begin(s), call(s, 1, "large"))
		require.LessOrEqual(t, l.a.sessions.bytes, maxResultBytes)
	}
	require.NoError(t, l.apply(call(5, 1, "large"))[0].err)
	require.ErrorIs(t, l.apply(call(0, 1, "large"))[0].err, ErrNoResult, "the oldest are forgotten")
	require.Len(t, m.commands, 6)
	for s := range 6 {
		l.apply(message.Session{Op: message.SessionEnd, ID: sessionID(s)})
	}
	require.Zero(t, l.a.sessions.bytes)
	require.Zero(t, l.a.sessions.answers)
}

func TestOtherSessionsDontEvictASmallResult(t *testing.T) {
	no := errors.New("refused")
	for name, other := range map[string]any{"errors": no, "values without an encoding": balance{1, 2}, "large values": make([]byte, liveBytes)} {
		t.Run(name, func(t *testing.T) {
			results := map[string]any{"number": 7, "error": no, "other": other}
			l := newSessionLog(t, &tape{result: func(command string) any { return results[command] }})
			l.apply(begin(0), call(0, 1, "number"), begin(1), call(1, 1, "error"))
			for s := 2; s < maxResultBytes/liveBytes+100; s++ {
				l.apply(begin(s), call(s, 1, "other"))
				require.LessOrEqual(t, l.a.sessions.bytes, maxResultBytes)
			}
			require.Equal(t, 7, l.apply(call(0, 1, "number"))[0].value)
			require.ErrorIs(t, l.apply(call(1, 1, "error"))[0].value.(error), no)
			if name == "errors" {
				require.ErrorIs(t, l.apply(call(2, 1, "other"))[0].value.(error), no)
			}
		})
	}
}

// Sessions that store little must leave their share to the others.
func TestGreedySessionEvictsOnlyItsOwnResults(t *testing.T) {
	results := map[string]any{"number": 7, "page": make([]byte, 64<<10), "dump": make([]byte, 1<<20)}
	l := newSessionLog(t, &tape{result: func(command string) any { return results[command] }})
	l.apply(begin(0), call(0, 1, "page"))
	for s := 2; s < 1000; s++ {
		l.apply(begin(s), call(s, 1, "number"))
	}
	l.apply(begin(1))
	for n := range uint64(40) {
		c := call(1, n+1, "dump")
		c.Answered = 0
		l.apply(c)
		require.LessOrEqual(t, l.a.sessions.bytes, maxResultBytes)
	}
	page, _ := l.apply(call(0, 1, "page"))[0].value.([]byte)
	require.Equal(t, 64<<10, len(page))
	require.Equal(t, 7, l.apply(call(2, 1, "number"))[0].value)
}

// TestRestoredBackupBringsItsSessions: a command that a restore undoes may be applied again, and
// only once.
func TestRestoredBackupBringsItsSessions(t *testing.T) {
	l := newLog(t)
	s := &sessionLog{t: t, a: l.a}
	s.apply(begin(1), call(1, 1, "a"))
	cut, err := l.a.Pin(true)
	require.NoError(t, err)
	s.apply(call(1, 2, "b"), begin(2))
	l.prepare = func(b *fakeStaged) { b.known = cut.Sessions() }
	l.next = s.last
	require.Nil(t, l.chunk(1, 0, "ab"))
	require.Nil(t, l.chunk(1, 1, "ab"))
	s.last = l.next
	again := s.apply(call(1, 2, "b"), call(1, 2, "b"), call(2, 1, "c"))
	require.Equal(t, s.last-2, again[0].at.Index)
	require.Equal(t, again[0], again[1])
	require.ErrorIs(t, again[2].err, raft.ErrSessionExpired)
}

// FuzzDecodeSessions: nothing makes it panic, and what it accepts is encoded in the same way again.
func FuzzDecodeSessions(f *testing.F) {
	l := newSessionLog(f, &tape{})
	l.apply(begin(1), begin(2), call(1, 1, "a"), call(1, 3, "b"), call(2, 1<<40, "c"))
	f.Add(l.a.sessions.encode())
	l.apply(keyed("k", "d"))
	f.Add(l.a.sessions.encode())
	l.apply(inOrder(4, 3, "e"))
	f.Add(l.a.sessions.encode())
	f.Add([]byte{})
	f.Add([]byte{2})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeSessions(b, SessionLimits{Sessions: 3, Answers: 4})
		if err != nil {
			return
		}
		require.LessOrEqual(t, len(s.byID), 3)
		again, err := decodeSessions(s.encode(), s.limits)
		require.NoError(t, err)
		require.Equal(t, s.encode(), again.encode())
		for e := s.order.Front(); e != nil; e = e.Next() {
			for _, a := range e.Value.(*session).answers {
				if _, err := a.result.value(); err != nil {
					require.ErrorIs(t, err, ErrNoResult)
				}
			}
		}
	})
}
