package retention

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// mark is like full, for the snapshot of a state on disk.
func mark(index raft.Index, at time.Duration) raft.SnapshotMeta {
	s := full(index, at)
	s.Mark = true
	return s
}

func TestWhenAnEarlierStateIsDue(t *testing.T) {
	soon := mark(20, time.Second)
	for _, c := range []struct {
		name                              string
		taken                             raft.SnapshotMeta
		peak, logged                      int64
		isFull, isHastened, hasHole, want bool
	}{
		{name: "a periodic check"},
		{name: "a full snapshot", taken: full(20, day)},
		{name: "the same snapshot", taken: mark(10, 0)},
		{name: "a full disk", taken: soon, isFull: true},
		{name: "less log than the state's peak", taken: soon, peak: gib, logged: gib - 1},
		{name: "as much log as that", taken: soon, peak: gib, logged: gib, want: true},
		{name: "a quiet day", taken: mark(20, day), peak: gib, want: true},
		{name: "a hole in the archive", taken: soon, peak: gib, hasHole: true, want: true},
		{name: "a small state", taken: soon, want: true},
		{name: "a hastened snapshot", taken: soon, isHastened: true},
		{name: "a hastened snapshot that was due", taken: soon, logged: gib, isHastened: true, want: true},
	} {
		var e EarlierStates
		e.NoteAdded(mark(10, 0), gib)
		e.NoteHastened(c.isHastened)
		e.Observe(StateFacts{Disk: Disk{StateBytes: c.peak}})

		isDue := e.Observe(StateFacts{
			Disk: Disk{IsFull: c.isFull}, Taken: c.taken, AppliedBytes: gib + c.logged,
			ArchiveContinues: func(*raft.SnapshotMeta) bool { return !c.hasHole },
		})

		require.Equal(t, c.want, isDue, c.name)
	}
}

func TestWhichEarlierStatesAreUseful(t *testing.T) {
	all := []raft.SnapshotMeta{mark(10, -11*day), mark(20, -10*day), mark(30, 0)}
	for _, c := range []struct {
		name     string
		lifetime Lifetime
		snapshot raft.SnapshotMeta
		keep     int
		want     []raft.SnapshotMeta
	}{
		{"all", 0, mark(30, 0), 3, all},
		{"too many", 0, mark(30, 0), 1, all[2:]},
		{"too old", twentyDays, mark(30, 0), 3, all[1:]},
		{"replaced by full snapshots", 0, full(40, 0), 3, nil},
	} {
		var e EarlierStates
		e.NoteCleanup(all, true)
		list, needsCleanup := e.Useful(start, c.lifetime, []raft.SnapshotMeta{c.snapshot}, c.keep)
		require.Equal(t, c.want, list, c.name)
		require.Equal(t, len(c.want) < len(all), needsCleanup, c.name)
	}
}

// Links and removals fail at random. The next cleanup that succeeds must leave only useful states in the directory, and a list
// that was returned must never change.
func TestDirectoryFollowsTheListDespiteFailures(t *testing.T) {
	const keep = 3
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var e EarlierStates
		var directory []raft.SnapshotMeta
		cleanUp := func(list []raft.SnapshotMeta) (isComplete bool) {
			isComplete = rng.IntN(3) > 0
			if isComplete {
				directory = slices.Clone(list)
			}
			e.NoteCleanup(list, isComplete)
			return isComplete
		}
		for i := range 100 {
			returned, copied := e.List(), slices.Clone(e.List())
			if list, found := e.Without(mark(raft.Index(i/2*2), 0).Last); found {
				cleanUp(list)
			}
			next := mark(raft.Index(i+1), time.Duration(i)*day)
			if rng.IntN(2) == 0 {
				require.True(t, e.Observe(StateFacts{Taken: next, ArchiveContinues: func(*raft.SnapshotMeta) bool { return true }}))
				// A link that fails may leave files too.
				directory = append(directory, next)
				if rng.IntN(3) > 0 {
					e.NoteAdded(next, 0)
				}
			}
			list, needsCleanup := e.Useful(next.Time, twentyDays, []raft.SnapshotMeta{next}, keep)
			if !needsCleanup || cleanUp(list) {
				require.ElementsMatch(t, list, directory, "seed %d", seed)
			}
			require.LessOrEqual(t, len(e.List()), keep, "seed %d", seed)
			require.Equal(t, copied, returned, "seed %d", seed)
		}
	}
}

func TestOnlyTheFirstFailureIsReported(t *testing.T) {
	var e EarlierStates
	require.True(t, e.NoteFailure())
	require.False(t, e.NoteFailure())
	e.NoteAdded(mark(1, 0), 0)
	require.True(t, e.NoteFailure())
}
