package calltime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// estimator runs commands one at a time through a Meter or a History.
type estimator struct {
	run      func(took time.Duration)
	estimate func() Estimate
	steady   func() time.Duration
}

func eachEstimator(t *testing.T, test func(*testing.T, estimator)) {
	t.Run("plain", func(t *testing.T) {
		m := newClockedMeter()
		run := func(took time.Duration) {
			m.Begin(1)
			m.now += took
			m.End()
		}
		test(t, estimator{run, func() Estimate { return m.Estimate(m.now) }, func() time.Duration { return m.SteadilyBusy(m.now) }})
	})
	for name, kinds := range map[string][]Kind{"typed": {ByCommand}, "atomic": {ByTrial, ByCommand}} {
		t.Run(name, func(t *testing.T) {
			h, now := new(History), time.Second
			run := func(took time.Duration) {
				for _, kind := range kinds {
					slot := h.Begin(Use{Kind: kind, Name: "put", Span: Span{Begun: now}})
					now += took
					h.End(slot, now)
				}
			}
			test(t, estimator{run, func() Estimate { return h.Estimate("put", now) }, h.SteadilyBusy})
		})
	}
}

func (e estimator) repeat(count int, took time.Duration) {
	for range count {
		e.run(took)
	}
}

func TestQuickCommandsEndTheSuspicionAfterAStall(t *testing.T) {
	eachEstimator(t, func(t *testing.T, e estimator) {
		e.run(4 * time.Second)
		require.Equal(t, Estimate{Latest: 4 * time.Second}, e.estimate())
		require.Zero(t, e.steady())

		e.run(time.Microsecond)
		require.Greater(t, e.estimate().Cost(), 100*ms, "one quick command proves little")

		e.repeat(15, time.Microsecond)
		require.Zero(t, e.estimate())
	})
}

func TestRecurringLongRunsCountForTheMean(t *testing.T) {
	for name, between := range map[string]int{"few commands between": 20, "little time between": 2000} {
		t.Run(name, func(t *testing.T) {
			eachEstimator(t, func(t *testing.T, e estimator) {
				e.run(time.Second)
				e.repeat(between, time.Microsecond)
				e.run(time.Second)
				require.Positive(t, e.estimate().Mean)
				require.GreaterOrEqual(t, e.steady(), time.Second)
			})
		})
	}
}

func TestMeterBelievesAtOnceWhatEveryBatchHasTaken(t *testing.T) {
	m := newClockedMeter()
	for range 5 {
		m.batch(1, 100*ms, 0)
	}
	m.batch(4, 100*ms, 0)
	require.Zero(t, m.Cost(m.now))
}

func TestMeterDoubtsAnOverheadThatABatchHasLacked(t *testing.T) {
	m := newClockedMeter()
	m.batch(1, ms, 0)
	for range 5 {
		m.batch(1, 100*ms, 0)
	}
	m.batch(4, 100*ms, 0)
	require.Greater(t, m.Cost(m.now), 10*ms, "each batch may have had one slow command")
}
