package typed_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Locks is a service of leases with fencing tokens.
type (
	Locks struct {
		Held map[string]Lease `codec:",small"`
	}
	Request struct {
		Lock, Owner string
		For         time.Duration
	}
	Lease struct {
		Owner string
		Token raft.Index
		Until time.Time
	}
)

var errHeld = errors.New("the lock is held")

func (l *Locks) Acquire(e raft.Entry, r Request) (Lease, error) {
	if old := l.Held[r.Lock]; e.Time.Before(old.Until) {
		return Lease{}, fmt.Errorf("%w by %s", errHeld, old.Owner)
	}
	l.Held[r.Lock] = Lease{r.Owner, e.Index, e.Time.Add(r.For)}
	return l.Held[r.Lock], nil
}

func (l *Locks) Break(_ raft.Entry, lock string) (none, error) {
	delete(l.Held, lock)
	return none{}, nil
}

var (
	locks     = typed.New[Locks](typed.KeyLimits(time.Second, 5, 100))
	acquire   = typed.Command(locks, "acquire", (*Locks).Acquire, typed.Errors(errHeld))
	breakLock = typed.Command(locks, "break", (*Locks).Break, typed.Since(2))
)

func anyLockCommand(r *rand.Rand) []byte {
	lock := fmt.Sprint("lock", r.IntN(3))
	if r.IntN(5) == 0 {
		return breakLock.Encode(lock)
	}
	return acquire.Encode(Request{lock, "ann", 200 * time.Millisecond},
		typed.Key([]string{"", "", "a", "b", "c", "d", "e", "f"}[r.IntN(8)]))
}

// oneHolder says that a new lease begins only when the one before has ended.
func oneHolder() rafttest.Model {
	until := map[string]time.Time{}
	return func(e raft.Entry, result any) error {
		if lock, ok := breakLock.Decode(e.Data); ok {
			delete(until, lock)
			_, err := breakLock.Result(result)
			return err
		}
		r, _ := acquire.Decode(e.Data)
		if lease, err := acquire.Result(result); err == nil && lease.Token == e.Index {
			if e.Time.Before(until[r.Lock]) {
				return errors.New("the lock has two holders")
			}
			until[r.Lock] = lease.Until
		}
		return nil
	}
}

func TestSimulate(t *testing.T) {
	slow.Test(t)
	rafttest.Simulate(t, 3, locks.NewMachine, rafttest.WithCommands(anyLockCommand),
		rafttest.WithModel(oneHolder), rafttest.WithSessions())
}

func TestChaosRepeatsWhatDoHasApplied(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, locks.NewMachine, quiet)
		must(acquire.Do(t.Context(), g.Node("n1"), Request{"a", "ann", time.Second}, typed.Key("k")))
		must(breakLock.Do(t.Context(), g.Node("n2"), "a"))
		g.Chaos(1, 10*time.Second)
		require.Greater(t, g.Node("n1").Status().Applied, raft.Index(20))
	})
}

func TestChaosAlsoRepeatsCommandsWithoutTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		must(q.enqueue.Do(t.Context(), g.Node("n1"), "a", typed.Key("k")))
		g.Chaos(1, 5*time.Second)
		require.Greater(t, len(must(q.all.Do(t.Context(), g.Node("n1"), none{})).Jobs), 1)
	})
}

func TestAStateThatSavesItself(t *testing.T) {
	app := typed.New[Journal](typed.NoRollback())
	add := typed.Command(app, "append", (*Journal).Append)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine, quiet)
		must(add.Do(t.Context(), g.Node("n1"), []byte("once"), typed.Key("a")))
		must(add.Do(t.Context(), g.Node("n1"), []byte("often")))
		g.Chaos(2, 10*time.Second)
		require.Equal(t, 1, must(add.Do(t.Context(), g.Node("n1"), []byte("once"), typed.Key("a"))))
		require.Len(t, must(g.Node("n1").Verify(t.Context())).Agreed, 3)
	})
}

// private saves itself, and has no digest.
type private struct{ journal Journal }

func (p *private) Snapshot() (fsm.Saver, error)       { return p.journal.Snapshot() }
func (p *private) Restore(r fsm.SnapshotReader) error { return p.journal.Restore(r) }

func TestAReleaseMayAddItsOwnSnapshot(t *testing.T) {
	type plain struct{ Lines [][]byte }
	before, after := typed.New[plain](typed.NoRollback()), typed.New[Journal](typed.NoRollback())
	add := typed.Command(before, "append", func(p *plain, e raft.Entry, line []byte) (int, error) {
		return (*Journal)(p).Append(e, line)
	})
	typed.Command(after, "append", (*Journal).Append)
	d := newDirect(t, before.NewMachine())
	must(add.Do(t.Context(), d, []byte("one")))
	d.machines = append(d.machines, restored(after.NewMachine(), d.machines[0]))
	require.Equal(t, 2, must(add.Do(t.Context(), d, []byte("two"))))
	own := snapshotOf(d.machines[1])
	require.ErrorIs(t, before.NewMachine().Restore(streamOf(own)), raft.ErrFormat)

	other := typed.New[private](typed.NoRollback()).NewMachine()
	require.NotImplements(t, (*fsm.Digester)(nil), other)
	require.NoError(t, other.Restore(streamOf(own)))
	require.ErrorIs(t, other.Restore(streamOf(snapshotOf(d.machines[0]))), raft.ErrFormat)
}

// failing is a test that is expected to fail.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatal(args ...any) {
	f.message = fmt.Sprint(args...)
	runtime.Goexit()
}

// mistakeOf returns what rafttest says about a command.
func mistakeOf[S any](t *testing.T, f func(*S, raft.Entry, string) (string, error)) string {
	app := typed.New[S](typed.NoRollback())
	do := typed.Command(app, "do", f)
	var test failing
	synctest.Test(t, func(t *testing.T) {
		test.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			g := rafttest.New(&test, 1, app.NewMachine)
			must(do.Do(t.Context(), g.Node("n1"), "ann"))
			g.SameState()
		}()
		<-done
	})
	return test.message
}

// No type tells what a command does with its values.
func TestRafttestFindsMistakesThatRegistrationCannot(t *testing.T) {
	type state struct {
		Due    time.Time
		Counts map[string]*int
		Cache  string `codec:"-"`
	}
	zone := mistakeOf(t, func(s *state, e raft.Entry, _ string) (string, error) {
		defer func() { s.Due = e.Time.In(time.FixedZone("east", 3600)) }()
		return s.Due.Format(time.Kitchen), nil
	})
	require.Contains(t, zone, `(do "ann", once more) returns "1:00AM" or "12:00AM"`)

	shared := mistakeOf(t, func(s *state, _ raft.Entry, name string) (string, error) {
		if s.Counts[name] == nil {
			s.Counts[name] = new(0)
			s.Counts["alias"] = s.Counts[name]
		}
		*s.Counts[name]++
		return fmt.Sprint(*s.Counts["alias"]), nil
	})
	require.Contains(t, shared, `returns "2" or "1"`)

	cache := mistakeOf(t, func(s *state, _ raft.Entry, name string) (string, error) {
		s.Cache += name
		return s.Cache, nil
	})
	require.Contains(t, cache, `Look at .Cache: "ann" at the snapshot`)
}
