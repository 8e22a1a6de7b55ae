package calltime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type clockedMeter struct {
	Meter
	now time.Duration
}

func newClockedMeter() *clockedMeter {
	m := &clockedMeter{now: time.Second}
	m.Now, m.Throttled = func() time.Duration { return m.now }, func() bool { return true }
	return m
}

func (m *clockedMeter) batch(commands int, overhead, each time.Duration) {
	m.Begin(commands)
	m.now += overhead + time.Duration(commands)*each
	m.EndBatch()
}

func TestMeterTellsCommandsFromOverhead(t *testing.T) {
	for _, overhead := range []time.Duration{0, 30 * ms, time.Second} {
		for _, each := range []time.Duration{0, 2 * ms, 200 * ms} {
			m := newClockedMeter()
			for i := range 60 {
				m.batch(1+i%4, overhead, each)
			}
			require.InDelta(t, each, m.Cost(m.now), float64(minCost), "overhead %v", overhead)
		}
	}
}

func TestMeterNoticesASlowCommandWhileItRuns(t *testing.T) {
	m := newClockedMeter()
	require.Zero(t, testing.AllocsPerRun(100, func() { m.batch(100, 0, time.Microsecond) }))
	require.Zero(t, m.Cost(m.now))

	m.Begin(2)
	require.Equal(t, 50*ms, m.Cost(m.now+100*ms))
}

func TestMeterAsksForMoreCallsUntilBatchesDiffer(t *testing.T) {
	m := newClockedMeter()
	for range 4 {
		m.batch(1, 0, time.Second)
	}
	require.Equal(t, 3, m.MinCalls())

	m.batch(2, 0, time.Second)
	require.Zero(t, m.MinCalls())
}

func TestMeterKeepsTheOverheadIfCommandsDiffer(t *testing.T) {
	m := newClockedMeter()
	m.batch(1, 100*ms, ms)
	for range 10 {
		m.batch(7, 100*ms, ms)
		m.batch(25, 100*ms, 12*ms)
	}
	require.InDelta(t, 12*ms, m.Cost(m.now), float64(ms))
}

// An estimate of 0 would let all waiting calls into the log.
func TestMeterRemembersSlowCommandsWhenItLearnsTheOverhead(t *testing.T) {
	for _, overhead := range []time.Duration{ms, 20 * ms, 100 * ms} {
		m := newClockedMeter()
		for range 10 {
			m.batch(7, overhead, 90*ms)
		}
		m.batch(1, overhead, 0)
		m.batch(2, overhead, 0)
		require.Greater(t, m.Cost(m.now), 45*ms, "overhead %v", overhead)
	}
}

func TestMeterTakesNoLargeBatchForOverhead(t *testing.T) {
	m := newClockedMeter()
	m.batch(500, 0, ms)
	m.batch(500, 0, ms)
	m.batch(5, 0, 120*ms)
	require.Greater(t, m.Cost(m.now), 50*ms)
}

func TestMeterLeavesOutTheWaitForAQuery(t *testing.T) {
	for name, c := range map[string]struct {
		// outlasted is set if another query is still running at the end of each batch.
		outlasted bool
		want      time.Duration
	}{"the query holds the lock": {false, ms}, "queries run beside commands": {true, 801 * ms}} {
		m := newClockedMeter()
		var queryEnded time.Duration
		m.QueryWait = func() (time.Duration, bool) { return queryEnded, c.outlasted }
		for range 5 {
			queryEnded = m.now + 800*ms
			m.batch(1, 800*ms, ms)
		}
		require.Equal(t, c.want, m.Cost(m.now), name)
	}
}

func TestOnlyARepeatedStallCountsAsOverhead(t *testing.T) {
	for next, rises := range map[time.Duration]bool{time.Second: true, 0: false} {
		m := newClockedMeter()
		for i := range 20 {
			m.batch(1+i%4, 0, 10*ms)
		}
		m.batch(1, time.Second, 10*ms)
		m.batch(5, next, 10*ms)
		require.Equal(t, rises, m.overhead.Load() > int64(10*ms))
	}
}
