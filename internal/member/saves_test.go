package member

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// begins reports whether a snapshot begins, in a store that has none.
func begins(s *SaveSchedule, now time.Duration) bool { return s.Next(now, 0, none) == SaveBegin }

var none raft.SnapshotMeta

// covering describes a snapshot up to an entry.
func covering(last raft.Index) raft.SnapshotMeta {
	return raft.SnapshotMeta{Last: raft.LogID{Index: last, Term: 1}}
}

func TestThresholdsDiffer(t *testing.T) {
	seen := map[raft.Index]bool{}
	for seed := range uint64(20) {
		p := snapshot.Policy{Entries: 1000, Bytes: 1 << 20, Every: time.Hour}
		s := NewSaveSchedule(p, false, seed, 0, covering(5))
		for range 5 {
			require.InDelta(t, 1000, float64(s.entries), 250)
			require.InDelta(t, 1<<20, float64(s.size), 1<<18)
			require.InDelta(t, time.Hour, float64(s.every), float64(time.Hour/4))
			seen[s.entries] = true
			s.Covered(0, covering(s.covered+1), 0)
		}
	}
	require.Greater(t, len(seen), 50, "members take snapshots at different times")
}

// By default the next snapshot waits for as many bytes of entries as the last one has. Otherwise a
// large state would be written again and again under a high load.
func TestDefaultByteThresholdGrowsWithSnapshotSize(t *testing.T) {
	const mib = 1 << 20
	sized := func(i raft.Index, size int64) raft.SnapshotMeta {
		meta := covering(i)
		meta.Bytes = size
		return meta
	}
	p := snapshot.Policy{}.WithDefaults()
	s := NewSaveSchedule(p, false, 1, 0, none)
	require.InDelta(t, 64*mib, s.size, 16*mib, "without a snapshot")
	s.Applied(10_000_000, s.size-1)
	require.False(t, begins(s, time.Minute), "however many entries that are")
	s.Applied(10_000_000, s.size)
	require.True(t, begins(s, 0))
	s.Covered(0, sized(10_000_000, 200*mib), s.size)
	s.End(0, nil)
	require.InDelta(t, 200*mib, s.size, 50*mib)
	s.Covered(0, sized(10_000_001, mib), 0)
	require.InDelta(t, 64*mib, s.size, 16*mib, "after a small one")
	s = NewSaveSchedule(p, false, 1, 0, sized(5, 400*mib))
	require.InDelta(t, 400*mib, s.size, 100*mib, "after a restart")
	s = NewSaveSchedule(p, true, 1, 0, sized(5, 400*mib))
	require.InDelta(t, 64*mib, s.size, 16*mib, "a mark is small, whatever the last snapshot has")
	s = NewSaveSchedule(snapshot.Policy{Bytes: mib}.WithDefaults(), false, 1, 0, sized(5, 400*mib))
	require.InDelta(t, mib, s.size, mib/4, "a value of the user's counts")
}

// The largest threshold is never reached. Once it overflowed, and a snapshot was due after each
// entry.
func TestLargestThresholdsDoNotOverflow(t *testing.T) {
	for seed := range uint64(20) {
		s := NewSaveSchedule(snapshot.Policy{
			Entries: math.MaxInt, Bytes: math.MaxInt64, Every: math.MaxInt64,
		}.WithDefaults(), false, seed, 0, covering(5))
		require.Greater(t, s.entries, raft.Index(math.MaxInt/4))
		require.Greater(t, s.size, int64(math.MaxInt64/4))
		require.Greater(t, s.every, time.Duration(math.MaxInt64/4))
	}
}

func TestSnapshotIsDueUntilThereIsOne(t *testing.T) {
	p := snapshot.Policy{Entries: 100, Bytes: -1}.WithDefaults()
	s := NewSaveSchedule(p, false, 1, 0, covering(1000))
	s.Applied(1000+s.entries-1, 0)
	require.False(t, begins(s, 0))
	s.Applied(1000+s.entries, 0)
	require.True(t, begins(s, 0))
	require.False(t, begins(s, 0), "one at a time")
	pause, _ := s.End(0, raft.ErrDiskFull)
	at, ok := s.Deadline()
	require.True(t, ok)
	require.Equal(t, pause, at, "a failure has not made it forgotten")
	require.False(t, begins(s, pause-1), "not so soon after a failure")
	s.Ask(false)
	require.True(t, begins(s, pause-1), "unless a caller waits for it")
	longer, _ := s.End(pause, raft.ErrDiskFull)
	require.Equal(t, 2*pause, longer)
	require.True(t, begins(s, pause+longer))
	s.Covered(0, covering(2000), 0)
	pause, _ = s.End(0, nil)
	require.Zero(t, pause)
	require.False(t, begins(s, time.Hour))
	s.Covered(0, covering(1500), 0)
	require.Equal(t, raft.Index(2000), s.covered, "an older one changes nothing")
}

func TestSnapshotIsDueByTime(t *testing.T) {
	p := snapshot.Policy{Entries: -1, Bytes: -1, Every: time.Hour}
	s := NewSaveSchedule(p, false, 1, 0, covering(5))
	_, ok := s.Deadline()
	require.False(t, ok, "nothing was applied")
	s.Applied(6, 10)
	at, ok := s.Deadline()
	require.True(t, ok)
	require.False(t, begins(s, at-1))
	require.True(t, begins(s, at))
}

// A damaged snapshot is replaced whatever the policy says, but after a failure there is the usual
// pause, however often followers ask for it.
func TestDamagedSnapshotIsReplaced(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, false, 1, 0, covering(5))
	require.False(t, begins(s, 0))
	s.Replace()
	require.True(t, begins(s, 0))
	pause, _ := s.End(0, errors.New("no"))
	s.Replace()
	require.False(t, begins(s, 0))
	require.True(t, begins(s, pause))
	s.Covered(0, covering(6), 0)
	s.End(0, nil)
	require.False(t, begins(s, time.Hour))
}

// A member that wants to take a snapshot aborts a restore without progress, and no other.
func TestOrphanedRestoreIsAborted(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{}, false, 1, 0, covering(5))
	now := time.Duration(0)
	fails := func(err error) *apply.RestoringError {
		_, orphaned := s.End(now, err)
		return orphaned
	}
	r := apply.RestoringError{ID: 5, First: 10, Newest: 11}
	require.Nil(t, fails(&r))
	now += restorePatience
	r.Newest++ // it makes progress
	continued := r
	require.Nil(t, fails(&continued))
	now += restorePatience
	require.Nil(t, fails(raft.ErrDiskFull))
	require.Equal(t, &continued, fails(&continued))
	require.Nil(t, fails(&continued), "once, and again after a while")
}

// A damaged snapshot can only be replaced by one that covers as much. Until the entries are applied
// there is nothing to do, and no deadline.
func TestDamagedSnapshotIsReplacedOnceItsEntriesAreApplied(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, false, 1, 0, covering(40))
	s.Covered(0, covering(100), 0) // installed, and not restored yet
	s.Replace()
	require.False(t, begins(s, 0))
	_, ok := s.Deadline()
	require.False(t, ok)
	s.Applied(100, 0)
	require.True(t, begins(s, 0))
}

// If the newest snapshot covers everything, callers get that one.
func TestSnapshotThatExistsIsNotTakenAgain(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, false, 1, 0, covering(5))
	s.Ask(false)
	require.Equal(t, SaveExists, s.Next(0, 5, covering(5)))
	require.Equal(t, SaveWait, s.Next(0, 5, covering(5)))
	s.Ask(false)
	require.Equal(t, SaveBegin, s.Next(0, 6, covering(5)),
		"an entry was applied that Applied has not reported yet")
	s.Covered(0, covering(6), 0)
	s.End(0, nil)
	require.False(t, s.CheckNewest(6))
	require.True(t, s.CheckNewest(5), "the store has dropped the newest one")
	require.Equal(t, SaveBegin, s.Next(0, 6, covering(5)))

	s = NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, false, 1, 0, none)
	s.Ask(false)
	require.Equal(t, SaveBegin, s.Next(0, 0, none), "no snapshot exists, even if nothing is applied")
}

// After a restart without a snapshot the core may want one before anything is applied. There is no
// state to save yet, and trying would only fail.
func TestNoSnapshotBeforeAnythingIsApplied(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{}.WithDefaults(), false, 1, 0, none)
	s.Replace()
	require.False(t, begins(s, 0))
	s.Applied(1, 0)
	require.True(t, begins(s, 0))
}

// A state machine that keeps its state itself saves it only for those who need it.
func TestSnapshotsAreMetadataOnlyUnlessStateIsRequested(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: 100, Bytes: -1}.WithDefaults(), true, 1, 0, none)
	mark := func(i raft.Index) raft.SnapshotMeta {
		return raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: i}, Mark: true}
	}
	s.Applied(200, 0)
	require.True(t, begins(s, 0))
	require.False(t, s.WithState())
	s.Offer() // too late for this one
	s.Covered(0, covering(200), 0)
	s.End(0, nil)
	require.Equal(t, SaveBegin, s.Next(0, 200, mark(200)), "the mark is not enough")
	require.True(t, s.WithState())
	pause, _ := s.End(0, raft.ErrDiskFull)
	require.Equal(t, SaveBegin, s.Next(pause, 200, mark(200)), "it is still needed")
	require.True(t, s.WithState())
	s.Covered(pause, covering(200), 0)
	s.End(pause, nil)

	s.Applied(400, 0)
	require.Equal(t, SaveWait, s.Next(pause, 400, covering(200)), "first the other member installs it")
	at, ok := s.Deadline()
	require.True(t, ok)
	s.Ask(false)
	require.Equal(t, SaveBegin, s.Next(pause, 400, covering(200)), "unless a caller wants one")
	require.False(t, s.WithState())
	s.End(pause, nil)
	require.Equal(t, SaveBegin, s.Next(at, 400, covering(200)))
	require.False(t, s.WithState())
	s.End(at, nil)
	s.Ask(true)
	require.Equal(t, SaveBegin, s.Next(at, 400, mark(400)))
	require.True(t, s.WithState(), "a backup")
}

// A disk may have no room for a copy of a large state. If marks waited for that copy, the log would
// fill the disk.
func TestMetadataOnlySnapshotsContinueWhileFullSnapshotFails(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: 100, Bytes: -1}.WithDefaults(), true, 1, 0, none)
	s.Applied(200, 0)
	s.Offer()
	require.True(t, begins(s, 0))
	require.True(t, s.WithState())
	pause, _ := s.End(0, raft.ErrDiskFull)
	require.True(t, begins(s, pause))
	require.False(t, s.WithState(), "the policy wants a mark")
	s.Covered(pause, covering(200), 0)
	s.End(pause, nil)
	require.False(t, begins(s, 2*pause-1), "not so soon after a failure")
	require.True(t, begins(s, 2*pause))
	require.True(t, s.WithState(), "it is still needed")
	longer, _ := s.End(2*pause, raft.ErrDiskFull)
	require.Equal(t, 2*pause, longer)

	s.Ask(false)
	require.True(t, begins(s, 2*pause))
	require.False(t, s.WithState(), "a caller wants a mark")
	s.End(2*pause, nil)
	s.Ask(true)
	require.True(t, begins(s, 2*pause))
	require.True(t, s.WithState(), "a backup")
}

// A large state takes long to save. Until then the other member asks again and again.
func TestConcurrentRequestsShareOneFullSnapshot(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, true, 1, 0, none)
	s.Applied(200, 0)
	s.Ask(true)
	require.True(t, begins(s, 0))
	s.Offer()
	s.Applied(300, 0)
	pause, _ := s.End(0, raft.ErrDiskFull)
	require.True(t, begins(s, pause), "the other member still needs it")
	require.True(t, s.WithState())
	s.Offer()
	s.Covered(pause, covering(200), 0)
	s.End(pause, nil)
	require.False(t, begins(s, time.Hour))
}

// The disk may have no room for the state, and each attempt fills it. So they end when the other
// member no longer asks, for instance because another leader has sent it a snapshot.
func TestRequestForFullSnapshotExpires(t *testing.T) {
	s := NewSaveSchedule(snapshot.Policy{Entries: -1, Bytes: -1}, true, 1, 0, none)
	s.Applied(200, 0)
	s.Offer()
	attempts := 0
	for at := time.Duration(0); at < time.Hour; at += time.Second {
		if at == 10*time.Minute {
			s.Offer()
		}
		if begins(s, at) {
			attempts++
			s.End(at, raft.ErrDiskFull)
		}
		if at == 9*time.Minute {
			require.Greater(t, attempts, 5)
			require.Less(t, attempts, 12)
			attempts = 0
		}
	}
	require.Greater(t, attempts, 0, "it asks again")
	require.Less(t, attempts, 5)
}

func TestQuietGroupGetsASnapshotByDefault(t *testing.T) {
	for name, test := range map[string]struct {
		policy snapshot.Policy
		marks  bool
		bytes  int64 // of the newest snapshot
		want   time.Duration
	}{
		"small state": {want: 10 * time.Minute},
		"large state": {bytes: 9000 << 20, want: 10 * time.Hour},
		"database":    {marks: true, bytes: 9000 << 20, want: 10 * time.Minute},
		"own size":    {policy: snapshot.Policy{Bytes: 1 << 30}, want: 10 * time.Minute},
		"own time":    {policy: snapshot.Policy{Every: time.Hour}, want: time.Hour},
		"on request":  {policy: snapshot.Policy{Bytes: -1}},
	} {
		s := NewSaveSchedule(test.policy, test.marks, 1, 0, raft.SnapshotMeta{Bytes: test.bytes})
		s.Applied(1, 1)
		at, _ := s.Deadline()
		require.InDelta(t, test.want, at, float64(test.want/4), name)
	}
}
