package logmanager_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// randomWrite returns a write that a member with this log could make.
func randomWrite(rng *rand.Rand, g *modelGroup, id raft.GroupID) logmanager.Write {
	w := logmanager.Write{Group: id}
	last, first, term := g.last(), g.compact+1, g.hard.Term
	if rng.IntN(4) == 0 {
		term += raft.Term(rng.IntN(2))
		w.HardState = hard(term, []raft.PeerID{"", "p1", "peer-2"}[rng.IntN(3)])
	}
	if rng.IntN(12) == 0 {
		// Also before the end: a snapshot may replace entries that were never committed.
		w.Reset = raft.LogID{Term: term, Index: first + raft.Index(rng.IntN(20))}
		if w.Reset.Index%3 == 0 {
			w.Reset.Index, w.Rewind = w.Reset.Index/3, true
		}
		last, first = w.Reset.Index, w.Reset.Index+1
	}
	if last >= first && rng.IntN(4) == 0 {
		w.Truncate = first + raft.Index(rng.IntN(int(last-first)+1))
		last = w.Truncate - 1
	}
	for range []int{0, 1, 1, 2, 5}[rng.IntN(5)] {
		last++
		// The data says who has written it and when, so that a mix-up shows.
		data := fmt.Appendf(nil, "%s %d %d %d", id, term, last, rng.Uint64())
		data = append(data, make([]byte, []int{0, 8, 100, 700}[rng.IntN(4)])...)
		e, _ := raft.MakeEntry(nil, term, last, raft.EntryKind(1+rng.IntN(3)), data)
		w.Entries = append(w.Entries, e)
	}
	if last >= first && rng.IntN(3) == 0 {
		w.Compact = first + raft.Index(rng.IntN(int(last-first)+1))
	}
	return w
}

func randomCall(rng *rand.Rand, m *model) (batch []logmanager.Write) {
	m = m.clone()
	for range 1 + rng.IntN(3) {
		id := testGroups[rng.IntN(len(testGroups))]
		batch = append(batch, randomWrite(rng, m.group(id), id))
		m.apply(batch[len(batch)-1])
	}
	return batch
}

// life is a store that crashes again and again: what it has acknowledged, and what it may have
// besides.
type life struct {
	t     *testing.T
	files *vfs.Mem
	rng   *rand.Rand
	s     *logmanager.Segments
	sure  *model             // acknowledged, or read after a restart
	maybe []logmanager.Write // the steps of a call that was not acknowledged
	what  string             // for messages
}

// run opens the store and writes until something fails.
func (l *life) run(calls int) error {
	if err := l.open(); err != nil {
		return err
	}
	for i := range calls {
		batch := randomCall(l.rng, l.sure)
		l.maybe = steps(batch)
		if err := l.s.Write(batch); err != nil {
			require.ErrorIs(l.t, l.s.Write(nil), err, "a write after a failed one")
			return err
		}
		l.sure.apply(batch...)
		l.maybe = nil
		if i%3 == 1 {
			if err := l.s.Prepare(); err != nil {
				return err
			}
		}
		if i%11 == 10 {
			if err := l.s.Close(); err != nil {
				return err
			}
			if err := l.open(); err != nil {
				return err
			}
		}
	}
	return nil
}

// open opens the store. It must have what was acknowledged, and may have the first steps of the
// last call. Both count as acknowledged from then on, because a member acts on what it has read.
func (l *life) open() (err error) {
	l.s, err = logmanager.OpenSegments(l.files, "log", options())
	if err != nil {
		return err
	}
	m := l.sure.clone()
	first := ""
	for i := 0; ; i++ {
		diff, err := m.differs(l.s, testGroups...)
		if err != nil {
			return err
		}
		if diff == "" {
			break
		}
		if i == 0 {
			first = diff
		}
		if i == len(l.maybe) {
			require.Fail(l.t, "not what was acknowledged", "%s: %s; and with all %d steps of the write: %s",
				l.what, first, i, diff)
		}
		m.apply(l.maybe[i])
	}
	l.sure, l.maybe = m, nil
	return nil
}

func (l *life) crash(how int) {
	switch how {
	case 0:
		l.files.Crash(vfs.KeepNone)
	case 1:
		l.files.Crash(vfs.KeepAll)
	case 2:
		l.files.Kill()
	default:
		l.files.Crash(vfs.KeepSome)
	}
}

// TestCrashAnywhere stops the store after each number of changes to the file system, loses power in
// several ways, and does the same during recovery. It checks I28: what was acknowledged is there,
// anything else is the beginning of the interrupted write, and what was there after a restart
// stays.
func TestCrashAnywhere(t *testing.T) {
	slow.Test(t)
	const calls = 26
	whole := &life{t: t, files: vfs.NewMem(source(0)), rng: source(7), sure: newModel()}
	require.NoError(t, whole.run(calls))
	names, err := whole.files.List("log")
	require.NoError(t, err)
	require.NotContains(t, names, "log-00000002.seg", "the workload must free segments")
	require.Contains(t, names, "log-00000012.seg", "and fill several")
	changes := int(whole.files.Changes())
	for n := range changes {
		for how := range 5 {
			seed := uint64(n*100 + how)
			l := &life{t: t, files: diskOf(seed), rng: source(7), sure: newModel()}
			l.what = fmt.Sprintf("stopped after %d changes, crash %d", n, how)
			l.files.StopAfter(n)
			require.ErrorIs(t, l.run(calls), vfs.ErrCrashed, l.what)
			l.crash(how)
			l.rng = source(seed)
			// Crashes during recovery or soon after it; then a long life and a last crash.
			for again := range 3 {
				l.files.StopAfter(l.rng.IntN(8))
				l.what += fmt.Sprintf(", again %d", again)
				if l.run(3) != nil {
					l.crash(l.rng.IntN(6))
				} else {
					l.crash(0)
				}
			}
			require.NoError(t, l.run(6), l.what)
			l.what += ", the end"
			l.crash(0)
			require.NoError(t, l.open(), l.what)
		}
	}
}

// TestCrashSeeds does the same with random workloads and crash points.
func TestCrashSeeds(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(100) {
		l := &life{t: t, files: diskOf(seed), rng: source(seed + 1e6), sure: newModel()}
		for round := range 8 {
			l.what = fmt.Sprintf("seed %d, round %d", seed, round)
			l.files.StopAfter(l.rng.IntN(60))
			if err := l.run(20); err != nil {
				require.ErrorIs(t, err, vfs.ErrCrashed, l.what)
			}
			l.crash(l.rng.IntN(6))
		}
		require.NoError(t, l.open(), l.what)
	}
}
