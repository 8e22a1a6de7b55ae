package typed_test

import (
	"context"
	"iter"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestIsolatedQueryThatTimesOutIsInTheMetrics(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := m.report.Do(ctx, m.Node, censusPace{Pause: 2 * time.Second})

		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, node.CallMetrics{Calls: 1, Time: 2 * time.Second}, m.Metrics().Queries["report"])
	})
}

func TestIsolatedWatchOutlastsTooManyLongQueries(t *testing.T) {
	slow.Test(t)
	withCensus(t, func(t *testing.T, m censusMember) {
		next, stop := iter.Pull2(m.report.Watch(t.Context(), m.Node, censusPace{Pause: 3 * time.Second}))
		defer stop()
		_, err, _ := next()
		require.NoError(t, err)
		for range 16 {
			wait := m.beginReport(t.Context(), false)
			defer func() { must(wait()) }()
			must(m.add.Do(t.Context(), m.Node, 1))
		}
		// The first command outdates the watch's copy, and the second revokes it.
		for _, at := range []time.Duration{time.Second / 2, 2 * time.Second} {
			time.AfterFunc(at, func() { must(m.add.Do(t.Context(), m.Node, 1)) })
		}

		r, err, _ := next()

		require.NoError(t, err)
		require.Equal(t, 118, r.Counts[0])
	})
}

func TestIsolatedQueryFreesItsStateInAnIdleGroup(t *testing.T) {
	type state struct {
		Block *[64]int `codec:",small"`
	}
	var seen weak.Pointer[[64]int]
	app := typed.New[state](typed.Isolated())
	renew := typed.Command(app, "renew", func(s *state, _ raft.Entry, n int) (int, error) {
		s.Block = &[64]int{n}
		return n, nil
	})
	report := typed.Query(app, "report", func(s *state, pause time.Duration) (int, error) {
		seen = weak.Make(s.Block)
		time.Sleep(pause)
		return s.Block[0], nil
	})
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, app, nil)
		must(renew.Do(t.Context(), n, 1))
		time.AfterFunc(time.Second, func() { must(renew.Do(t.Context(), n, 2)) })

		require.Equal(t, 1, must(report.Do(t.Context(), n, 2*time.Second)))

		runtime.GC()
		require.Nil(t, seen.Value())
	})
}

// Each run but the first of a batch searches the disk until it is ended, which takes a second.
func TestPrefetchPausesAfterRunsThatReadInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, size = 20, 3
		a := newTurnstile(typed.Isolated(), func(s *turnstile) {
			for n := (s.Passed + 1) << 20; ; n++ {
				s.Tickets.Get(n)
			}
		})
		a.disk.Slow = true
		m := must(openOn(t, &a.disk, a))
		require.NoError(t, applyError(m, a.issue.Encode(batches*size)))
		m = must(restartOn(t, &a.disk, m, a))
		a.delay.Store(int64(time.Millisecond))
		begun := time.Now()

		for i := range batches {
			applyAsBatch(t, m, i*size, size, func(n int) []byte { return a.pass.Encode(n) })
		}

		require.Less(t, time.Since(begun), 2*time.Second)
		time.Sleep(time.Minute)
		require.True(t, bridge.MachineOf(m).WantsUpcoming())
		require.NoError(t, bridge.MachineOf(m).CloseState())
	})
}

// All runs of a prefetch may hold the values that they have read at the same time.
func TestPrefetchEndsItsRunsOnceItCanKeepNoMore(t *testing.T) {
	slow.Test(t)
	type state struct{ Files typed.Map[int, []byte] }
	const files, fileBytes = 24, 1 << 20
	var loaded atomic.Int64
	app := typed.New[state](typed.Isolated())
	fill := typed.Command(app, "fill", func(s *state, _ raft.Entry, count int) (int, error) {
		for n := range count {
			s.Files.Set(n, make([]byte, fileBytes))
		}
		return count, nil
	})
	loadHalf := typed.Command(app, "load", func(s *state, _ raft.Entry, first int) (int, error) {
		for n := first; n < files; n += 2 {
			s.Files.Get(n)
			loaded.Add(1)
		}
		return 0, nil
	})
	synctest.Test(t, func(t *testing.T) {
		disk := &kvtest.Disk{Slow: true}
		m := must(openOn(t, disk, app))
		require.NoError(t, applyError(m, fill.Encode(files)))
		m = must(restartOn(t, disk, m, app))

		applyAsBatch(t, m, 0, 2, func(i int) []byte { return loadHalf.Encode(i) })

		require.InDelta(t, 8, loaded.Load()-files, 1, "files that were read ahead")
		require.NoError(t, bridge.MachineOf(m).CloseState())
	})
}
