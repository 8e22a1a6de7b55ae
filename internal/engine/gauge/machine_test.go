package gauge

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/raft"
)

const ms = time.Millisecond

// applier reports to a Machine on a clock that the test advances.
type applier struct {
	Machine
	clock, begun time.Duration
	applied      raft.Index
}

func newApplier() *applier {
	a := new(applier)
	a.Start(func() time.Duration { return a.clock }, true)
	return a
}

func (a *applier) begin(entries int) { a.begun = a.clock; a.BeginBatch(a.clock, a.applied, entries) }
func (a *applier) end()              { a.EndBatch(a.clock-a.begun, a.applied) }
func (a *applier) work() speed.Work  { return a.Totals(a.clock, a.applied) }

func (a *applier) own() time.Duration { return a.work().Busy - a.work().Blocked }

func (a *applier) entry(took time.Duration) {
	a.clock += took
	a.applied++
	a.EntryApplied()
}

func (a *applier) batch(entries int, took time.Duration) {
	a.begin(entries)
	a.clock += took
	a.applied += raft.Index(entries)
	a.end()
}

func TestWaitForAQueryIsNotTheMachinesTime(t *testing.T) {
	a := newApplier()
	a.begin(2)
	query := a.BeginQuery() // it waits for the first entry, and then takes the lock
	a.entry(5 * ms)
	a.clock += 200 * ms
	require.Equal(t, 5*ms, a.own())
	a.EndQuery(query)
	a.entry(5 * ms)
	a.end()
	require.Equal(t, 10*ms, a.own())
}

func TestQueryThatWaitsForASlowEntryExcusesNothing(t *testing.T) {
	a := newApplier()
	a.begin(3)
	for range 3 {
		query := a.BeginQuery()
		a.entry(60 * ms)
		a.EndQuery(query)
	}
	a.end()
	require.Equal(t, 180*ms, a.own())
}

func TestQueryWithoutTheLockExcusesNothing(t *testing.T) {
	a := newApplier()
	a.begin(2)
	query := a.BeginQuery()
	a.entry(60 * ms)
	a.entry(60 * ms)
	a.end()
	a.clock += time.Second
	a.EndQuery(query)
	require.Equal(t, 120*ms, a.own())
}

func TestQueryMayGoOnAfterItsLock(t *testing.T) {
	a := newApplier()
	query := a.BeginQuery()
	a.begin(1)
	a.entry(200 * ms)
	a.end()
	a.clock += ms
	a.EndQuery(query)
	require.Equal(t, 200*ms, a.work().Blocked)
}

func TestUnfinishedBatchCounts(t *testing.T) {
	a := newApplier()
	a.begin(100)
	a.entry(time.Second)
	require.Equal(t, speed.Work{Busy: time.Second, Count: 1, Batches: 1, Batched: 100, InOneCall: true}, a.work())
}

// Callers that wait for a slow commit form two crowds, so that small and large batches take turns.
func TestDelayOfBatchesThatDifferInSize(t *testing.T) {
	const commit = 300 * ms
	a, own := newApplier(), new(speed.Own)
	for i := range 10 {
		entries := []int{1, 15}[i%2]
		a.begin(entries)
		a.clock += commit / 2
		own.Measure(a.clock, time.Second, speed.Reading{Machine: a.work(), Applied: a.applied}, nil)
		if i > 0 {
			require.Equal(t, commit, own.Speed[speed.Machine].Delay, "batch %d", i)
		}
		a.clock += commit / 2
		a.applied += raft.Index(entries)
		a.end()
	}
}

func TestSingleLongBatchIsAStall(t *testing.T) {
	a := newApplier()
	for range 50 {
		a.batch(1, ms)
	}
	before := a.work().BetweenStalls
	a.batch(1, time.Second)
	require.Equal(t, before, a.work().BetweenStalls)
	a.batch(1, time.Second)
	require.Greater(t, a.work().BetweenStalls.Took, 100*ms)
}

func TestFixedShare(t *testing.T) {
	for name, c := range map[string]struct {
		fixed, perEntry time.Duration
		minSize, sizes  int
		least, most     float64
	}{
		"a commit for each batch":       {2 * ms, 0, 1, 4, 0.6, 1},
		"half of each":                  {5 * ms, 2 * ms, 1, 4, 0.1, 0.65},
		"only the entries":              {0, ms, 1, 4, 0, 0.2},
		"batches of one size":           {2 * ms, 0, 8, 1, 0, 0},
		"noise in nearly equal batches": {0, ms, 500, 20, 0, 0.66},
		"a clock that has not advanced": {0, 0, 1, 4, 0, 0},
	} {
		for seed := range uint64(20) {
			a, random := newApplier(), rand.New(rand.NewPCG(seed, 0))
			for range 200 {
				entries := c.minSize + random.IntN(c.sizes)
				a.batch(entries, time.Duration(float64(c.fixed+c.perEntry*time.Duration(entries))*(0.6+0.8*random.Float64())))
			}
			share := float64(a.work().FixedShare)
			require.True(t, c.least <= share && share <= c.most, "%s, seed %d: %.2f", name, seed, share)
		}
	}
}
