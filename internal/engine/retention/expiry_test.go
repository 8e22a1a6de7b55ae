package retention

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// twentyDays has steps of a day.
const twentyDays = Lifetime(20 * day)

func TestSharesFitIntoTheLifetime(t *testing.T) {
	for _, age := range []time.Duration{-1, time.Minute, time.Hour, 30 * day, 3650 * day} {
		l := LifetimeOf(age)
		pause := l.NextPause(day)
		// Each stage may end one pause late.
		require.Less(t, 4*(l.Step()+pause)+l.replaced()+pause, time.Duration(l), "the log")
		require.Less(t, l.betweenRewrites()+l.earlierState()+2*pause, time.Duration(l), "a state on disk")
	}
}

// An entry must leave the live log on time, although the member restarts, but not before the check after it was applied.
func TestLogIsShedOnTime(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var e LogExpiry
		var base, lastApplied raft.Index
		// times has the timestamp of each entry, from index 1 on.
		var times []time.Time
		for now := start; now.Before(start.Add(20 * day)); now = now.Add(time.Hour) {
			isRestarted := rng.IntN(10) == 0
			if isRestarted {
				e = LogExpiry{}
			}
			if rng.IntN(5) == 0 {
				times = append(times, now)
			}
			last := raft.Index(len(times))
			isOld := base < last && now.Sub(times[base]) > day

			plan := e.Check(now, twentyDays, LogFacts{Base: base, Last: last, Applied: last, FirstTime: func() time.Time { return times[base] }})

			require.Equal(t, isOld && !isRestarted, plan.ShedTo > base, "seed %d", seed)
			require.LessOrEqual(t, plan.ShedTo, lastApplied, "seed %d", seed)
			base, lastApplied = max(base, plan.ShedTo), last
		}
	}
}

func noTime() time.Time { return time.Time{} }

func TestLogWithoutTimestampsIsShedOnceInAStep(t *testing.T) {
	var e LogExpiry
	facts := LogFacts{Last: 9, Applied: 7, FirstTime: noTime}
	e.Check(start, twentyDays, facts)
	require.EqualValues(t, 7, e.Check(start, twentyDays, facts).ShedTo)
	require.Zero(t, e.Check(start.Add(day), twentyDays, facts).ShedTo)
	require.EqualValues(t, 7, e.Check(start.Add(day+1), twentyDays, facts).ShedTo)
}

func TestSavedResultsStayUntilASnapshotCoversThem(t *testing.T) {
	var e LogExpiry
	removes := func(base, last raft.Index) bool {
		return e.Check(start, twentyDays, LogFacts{Base: base, Last: last, FirstTime: noTime}).RemoveResults
	}
	require.False(t, removes(9, 10))
	require.True(t, removes(10, 20))
	require.True(t, removes(10, 20), "a failed removal is retried")
	e.NoteResultsRemoved()
	require.False(t, removes(20, 20))
}

// full returns a full snapshot from the given time after the start.
func full(index raft.Index, at time.Duration) raft.SnapshotMeta {
	return raft.SnapshotMeta{Last: raft.LogID{Index: index, Term: 1}, Time: start.Add(at)}
}

func TestSnapshotExpiresByTheAgeOfItsSuccessor(t *testing.T) {
	all := []raft.SnapshotMeta{full(20, 10*day), full(10, 0)}
	for _, c := range []struct {
		name string
		now  time.Duration
		base raft.Index
		want SnapshotPlan
	}{
		{"both are young", 15 * day, 20, SnapshotPlan{}},
		{"the successor is young", 25 * day, 20, SnapshotPlan{Oldest: all[1].Last}},
		{"the successor is old", 26 * day, 20, SnapshotPlan{Oldest: all[0].Last, NeedsVerify: true}},
		{"the log begins before the successor", 26 * day, 19, SnapshotPlan{Oldest: all[1].Last}},
	} {
		plan, isDue := twentyDays.PlanSnapshots(start.Add(c.now), all, c.base)
		require.Equal(t, c.want, plan, c.name)
		require.Equal(t, c.want != SnapshotPlan{}, isDue, c.name)
	}
}

func TestWhenARewriteIsDue(t *testing.T) {
	const applied = 5
	for _, c := range []struct {
		name string
		last Rewrite
		want bool
	}{
		{"never rewritten", Rewrite{}, true},
		{"recently", Rewrite{1, start.Add(-6 * day)}, false},
		{"long ago", Rewrite{1, start.Add(-7 * day)}, true},
		{"nothing applied since", Rewrite{applied, start.Add(-7 * day)}, false},
		{"by a clock that was far ahead", Rewrite{1, start.Add(7 * day)}, true},
	} {
		require.Equal(t, c.want, twentyDays.IsRewriteDue(start, c.last, applied), c.name)
	}
}
