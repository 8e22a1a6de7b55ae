package worker

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeMember counts its running goroutines.
type fakeMember struct{ running atomic.Int32 }

func (m *fakeMember) Logger() *slog.Logger { return slog.New(slog.DiscardHandler) }

func (m *fakeMember) Go(f func()) {
	m.running.Add(1)
	go func() {
		defer m.running.Add(-1)
		f()
	}()
}

func TestIdleWorkerHasNoGoroutineAndRunsWhenDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m fakeMember
		var steps atomic.Int32
		ctx, endTerm := context.WithCancel(t.Context())
		w := New(ctx, &m, "the task", func(context.Context) (time.Duration, error) {
			steps.Add(1)
			return time.Hour, nil
		})

		w.Wake()
		time.Sleep(90 * time.Minute)
		require.EqualValues(t, 2, steps.Load())
		require.Zero(t, m.running.Load())

		endTerm()
		w.Wake()
		time.Sleep(2 * time.Hour)
		require.EqualValues(t, 2, steps.Load())
	})
}

func TestStepThatPanicsIsRetriedWithBackoffAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		w := New(t.Context(), new(fakeMember), "the task", func(context.Context) (time.Duration, error) {
			steps.Add(1)
			panic("bug")
		})

		w.Wake()
		time.Sleep(8 * firstBackoff)
		require.EqualValues(t, 4, steps.Load(), "after 0, 1, 3 and 7 times the first backoff")
		require.Empty(t, w.Trouble())

		time.Sleep(Tolerated)
		require.Contains(t, w.Trouble(), "it has panicked: bug")
	})
}
