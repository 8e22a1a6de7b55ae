package typed_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type turnstile struct {
	Passed  int
	Tickets typed.Map[int, int]
}

// turnstileApp has a command that reads one ticket, and a disk on which each read takes delay.
type turnstileApp struct {
	*typed.App[turnstile]
	issue, pass *typed.CommandOf[int, int]
	disk        kvtest.Disk
	delay, runs atomic.Int64
}

// newTurnstile returns an application that calls outOfTurn if ticket n is not the nth to pass.
func newTurnstile(option typed.Option, outOfTurn func(*turnstile)) *turnstileApp {
	a := &turnstileApp{App: typed.New[turnstile](option)}
	a.disk.ChangeBytes = 1 << 20
	a.disk.Before = func(bool) error {
		time.Sleep(time.Duration(a.delay.Load()))
		return nil
	}
	a.issue = typed.Command(a.App, "issue", func(s *turnstile, _ raft.Entry, count int) (int, error) {
		for n := range count {
			s.Tickets.Set(n, n)
		}
		return count, nil
	})
	a.pass = typed.Command(a.App, "pass", func(s *turnstile, _ raft.Entry, n int) (int, error) {
		a.runs.Add(1)
		ticket, _ := s.Tickets.Get(n)
		s.Tickets.Delete(n)
		if n != s.Passed {
			outOfTurn(s)
		}
		s.Passed++
		return ticket, nil
	})
	return a
}

// applyAsBatch applies commands as a follower does, or a replay.
func applyAsBatch(t *testing.T, m fsm.StateMachine, first, count int, command func(i int) []byte) *fsm.Batch {
	entries := make([]raft.Entry, count)
	for i := range entries {
		entries[i] = raft.Entry{Index: raft.Index(first + i + 10), Data: command(first + i)}
	}
	var b fsm.Batch
	b.Reset(entries)
	require.NoError(t, m.(fsm.BatchApplier).ApplyBatch(&b))
	return &b
}

// replay lets 20 tickets pass, from which the machine learns the disk's speed, and then count more. It returns how long
// the latter took.
func (a *turnstileApp) replay(t *testing.T, delay time.Duration, count int) time.Duration {
	m := must(openOn(t, &a.disk, a))
	require.NoError(t, applyError(m, a.issue.Encode(20+count)))
	m = must(restartOn(t, &a.disk, m, a))
	a.delay.Store(int64(delay))
	pass := func(n int) []byte { return a.pass.Encode(n) }
	applyAsBatch(t, m, 0, 20, pass)
	a.runs.Store(0)
	begun := time.Now()
	b := applyAsBatch(t, m, 20, count, pass)
	for i := range count {
		require.Equal(t, 20+i, must(a.pass.Result(b.Result(i))))
	}
	require.NoError(t, bridge.MachineOf(m).CloseState())
	return time.Since(begun)
}

func TestPrefetchNeedsTheOptionAndASlowDisk(t *testing.T) {
	const count = 640
	for name, c := range map[string]struct {
		option      typed.Option
		delay, took time.Duration
		runs        int64
	}{
		"isolated":  {typed.Isolated(), time.Millisecond, count / 64 * time.Millisecond, 2 * count},
		"atomic":    {typed.Option{}, time.Millisecond, count * time.Millisecond, count},
		"fast disk": {typed.Isolated(), 50 * time.Microsecond, count * 50 * time.Microsecond, count},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			a := newTurnstile(c.option, func(*turnstile) {})
			require.Equal(t, c.took, a.replay(t, c.delay, count))
			require.Equal(t, c.runs, a.runs.Load())
		})
	}
}

func TestPrefetchSurvivesARunThatGoesWrong(t *testing.T) {
	for name, misbehave := range map[string]func(*testing.T, *turnstile){
		"panics": func(*testing.T, *turnstile) { panic("out of turn") },
		"loops": func(_ *testing.T, s *turnstile) {
			for {
				s.Tickets.Set(-1, 0)
			}
		},
		"never returns": func(t *testing.T, _ *turnstile) { <-t.Context().Done() },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var happened atomic.Bool
			a := newTurnstile(typed.Isolated(), func(s *turnstile) {
				happened.Store(true)
				misbehave(t, s)
			})
			require.Less(t, a.replay(t, time.Millisecond, 8), 40*time.Millisecond)
			require.True(t, happened.Load())
		})
	}
}

func TestPrefetchPrecedesTheTrialAndIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, rounds = 64, 4
		a := newTurnstile(typed.Isolated(), func(*turnstile) {})
		a.disk.Slow = true
		n := startAlone(t, a, &a.disk)
		must(a.issue.Do(t.Context(), n, clients*rounds))
		must(n.Snapshot(t.Context()))
		a.delay.Store(int64(time.Millisecond))
		begun := time.Now()

		var all sync.WaitGroup
		for c := range clients {
			all.Go(func() {
				for round := range rounds {
					must(a.pass.Do(t.Context(), n, round*clients+c))
				}
			})
		}
		all.Wait()

		require.Positive(t, time.Since(begun))
		require.Less(t, time.Since(begun), clients*rounds/4*time.Millisecond)
		require.EqualValues(t, clients*rounds, n.Metrics().Commands["pass"].Calls)
	})
}

func TestPrefetchLeavesEveryKindOfFieldAlone(t *testing.T) {
	app := newCensus(typed.Isolated())
	plain, ahead := app.NewMachine(), must(openOn(t, &kvtest.Disk{Slow: true}, app))
	for first := 0; first < 50; first += 10 {
		for _, m := range []fsm.StateMachine{plain, ahead} {
			applyAsBatch(t, m, first, 10, func(i int) []byte { return app.add.Encode(i%4 - 1) })
		}
		require.Equal(t, digestOf(plain), digestOf(ahead))
	}
}
