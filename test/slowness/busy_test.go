package slowness

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// repeat calls f again and again, with a pause after each call, until the test ends.
func repeat(t *testing.T, pause time.Duration, f func(context.Context)) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(pause) {
			f(t.Context())
		}
	})
}

// The followers answer their callers from their own state machines, which are therefore as busy as the slow leader's.
func TestOverloadHidesNoSlowLeader(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		sick, others := start(t)
		defer sick.recover()
		for _, m := range []*machine{sick, others[0], others[1]} {
			m.perRun.set(50 * ms)
		}
		for range 40 {
			repeat(t, 100*ms, func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				_ = others[0].write(ctx) // the excess is refused
			})
		}
		time.Sleep(10 * time.Second)
		require.True(t, sick.leads())
		require.Contains(t, warnings(others[0]), "overloaded")

		sick.perRun.set(500 * ms)
		time.Sleep(15 * time.Second)
		require.False(t, sick.leads())
		require.Contains(t, warnings(others...), "n1 slow: its state machine")
	})
}

// Each snapshot waits for the slow state machine, so the leader is taking one most of the time.
func TestFrequentSnapshotsHideNoSlowLeader(t *testing.T) {
	slow.Test(t)
	for _, pause := range []time.Duration{3 * time.Second, 500 * ms} {
		bubble.Run(t, pause.String(), func(t *testing.T) {
			sick, others := start(t)
			defer sick.recover()
			load(t, time.Second, others)
			repeat(t, pause, func(ctx context.Context) { _, _ = sick.node.Snapshot(ctx) })

			sick.perRun.set(800 * ms)
			load(t, 12*time.Second, others)
			require.False(t, sick.leads())
		})
	}
}
