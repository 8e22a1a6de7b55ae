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
