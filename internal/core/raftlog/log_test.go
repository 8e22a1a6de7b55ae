package raftlog

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func voters() raft.Configuration {
	return raft.Configuration{Voters: []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}, {ID: "c", Addr: "c:1"}}}
}

func entry(term raft.Term, i raft.Index) raft.Entry {
	e, _ := raft.MakeEntry(nil, term, i, raft.EntryNoop, nil)
	return e
}

func configuration(term raft.Term, i raft.Index, conf raft.Configuration) raft.Entry {
	e, _ := raft.MakeEntry(nil, term, i, raft.EntryConfiguration, raft.EncodeConfiguration(conf))
	return e
}

// newLog returns a durable log in term 2. Entry 1 has three voters, and the other entries have the given terms.
func newLog(t *testing.T, terms ...raft.Term) *Log {
	l, err := New(Options{CacheBytes: 1 << 20, StoresGaps: true}, logmanager.Stored{}, raft.SnapshotMeta{})
	require.NoError(t, err)
	l.BeginTerm(raft.HardState{Term: 2})
	require.NoError(t, l.Append(configuration(1, 1, voters())))
	for _, term := range terms {
		require.NoError(t, l.Append(entry(term, l.Last().Index+1)))
	}
	flush(&l)
	return &l
}

func flush(l *Log) {
	var w logmanager.Write
	if l.TakeWrite(&w) {
		l.Written(w.Seq)
	}
}

func applyTo(l *Log, i raft.Index) {
	l.Verify(i)
	l.CommitTo(i)
	l.Dispatch(0, i, 0)
	l.AppliedTo(0, i)
}

func snapshotAt(l *Log, i raft.Index) raft.SnapshotMeta {
	term, _ := l.TermAt(i)
	return raft.SnapshotMeta{Last: raft.LogID{Term: term, Index: i}, Configuration: l.ConfigurationAt(i).Clone()}
}

// violation returns the invariant that f breaks, or "".
func violation(f func()) (what string) {
	defer func() {
		if v := recover(); v != nil {
			what = v.(*invariant.Violation).What
		}
	}()
	f()
	return ""
}

func TestEachChangeAssertsItsPrecondition(t *testing.T) {
	foreign := func(i raft.Index) raft.SnapshotMeta {
		return raft.SnapshotMeta{Last: raft.LogID{Term: 2, Index: i}, Configuration: voters()}
	}
	for name, c := range map[string]struct {
		change func(*Log)
		want   string
	}{
		"truncate a committed entry":    {func(l *Log) { l.Truncate(4) }, "no committed entry is ever removed"},
		"discard a committed entry":     {func(l *Log) { l.Discard(4) }, "no committed entry is ever removed"},
		"truncate a verified entry":     {func(l *Log) { l.Truncate(5) }, "no entry of this term's leader is removed"},
		"restore over a committed one":  {func(l *Log) { l.Restore(0, foreign(4)) }, "no committed entry is ever removed"},
		"restore over a verified one":   {func(l *Log) { l.Verify(6); l.Restore(0, foreign(5)) }, "no entry of this term's leader is removed"},
		"restore an applied snapshot":   {func(l *Log) { l.Restore(0, snapshotAt(l, 3)) }, "no entry is applied twice"},
		"verify a missing entry":        {func(l *Log) { l.Verify(7) }, "every entry known to match the leader is in the log"},
		"commit an unverified entry":    {func(l *Log) { l.CommitTo(6) }, "a follower commits only entries known to match the leader"},
		"dispatch an uncommitted entry": {func(l *Log) { l.Dispatch(0, 5, 0) }, "only committed entries are applied"},
		"dispatch an entry again":       {func(l *Log) { l.Dispatch(0, 3, 0) }, "no entry is applied twice"},
		"apply an undispatched entry":   {func(l *Log) { l.AppliedTo(0, 4) }, "only entries that were handed out are applied"},
		"compact an unapplied entry":    {func(l *Log) { l.Compact(4) }, "only applied entries are compacted"},
		"compact beyond the snapshot":   {func(l *Log) { l.Compact(3) }, "only what a snapshot covers is compacted"},
		"append a future term":          {func(l *Log) { _ = l.Append(entry(3, 7)) }, "no entry is of a later term than the member"},
		"append a gap without a marker": {(*Log).AppendGap, "a gap follows a marker that is in a snapshot"},
		"replace a known configuration": {func(l *Log) { l.Relearn(voters()) }, "only a lost configuration is replaced"},
		"vote twice":                    {func(l *Log) { l.Vote("a"); l.Vote("b") }, "the term never decreases, and there is one vote in a term"},
	} {
		t.Run(name, func(t *testing.T) {
			// Covered is 2, Applied 3, Commit 4, Verified 5, and Last 6.
			l := newLog(t, 1, 1, 1, 1, 1)
			applyTo(l, 3)
			l.SetSnapshot(snapshotAt(l, 2), 1)
			l.Verify(5)
			l.CommitTo(4)

			require.Equal(t, c.want, violation(func() { c.change(l) }))
		})
	}
}

// A call with random arguments either is refused, or keeps the indexes in order and the committed entries as they are.
func TestNoCallBreaksAnInvariant(t *testing.T) {
	accepted := map[int]int{}
	const kinds = 11
	for seed := range uint64(40) {
		r, l := rand.New(rand.NewPCG(seed, 0)), newLog(t, 1, 2)
		for range 200 {
			borders := []raft.Index{l.Applied(), l.Dispatched(), l.Commit(), l.Verified(), l.Last().Index}
			i, kind := max(borders[r.IntN(len(borders))]+raft.Index(r.IntN(3)), 1)-1, r.IntN(kinds)
			commit := l.Commit()
			term, _ := l.TermAt(commit)
			refusal := violation([kinds]func(){
				func() { _ = l.Append(entry(l.Term(), l.Last().Index+1), entry(l.Term(), l.Last().Index+2)) },
				func() { l.BeginTerm(raft.HardState{Term: l.Term() + 1}) },
				func() { l.Truncate(i) },
				func() { l.Verify(i) },
				func() { l.CommitTo(i) },
				func() { l.Dispatch(0, i, 10) },
				func() { l.AppliedTo(0, i) },
				func() { l.SetSnapshot(snapshotAt(l, max(l.Applied(), l.Covered())), 1) },
				func() { l.Compact(i) },
				func() { flush(l) },
				func() {
					l.Restore(0, raft.SnapshotMeta{Last: raft.LogID{Term: l.Term(), Index: i}, Configuration: voters()})
				},
			}[kind])
			if refusal == "" {
				accepted[kind]++
			}

			require.Empty(t, violation(l.CheckInvariants), "seed %d, call %d with index %d", seed, kind, i)
			require.GreaterOrEqual(t, l.Commit(), commit, "seed %d", seed)
			if now, ok := l.TermAt(commit); ok {
				require.Equal(t, term, now, "seed %d: call %d has replaced the committed entry %d", seed, kind, commit)
			}
		}
	}
	require.Len(t, accepted, kinds, "each kind of call must sometimes succeed")
}

func TestNewTermForgetsWhatTheOldLeaderVerified(t *testing.T) {
	l := newLog(t, 2, 2, 2)
	l.Verify(4)
	l.CommitTo(2)

	l.BeginTerm(raft.HardState{Term: 3})

	require.EqualValues(t, 2, l.Verified())
	l.Truncate(3)
	require.EqualValues(t, 2, l.Last().Index)
}

func TestNothingIsDurableInATermThatIsNot(t *testing.T) {
	l := newLog(t, 2)
	l.BeginTerm(raft.HardState{Term: 3})
	require.Zero(t, l.DurableInTerm())
	flush(l)
	require.EqualValues(t, 2, l.DurableInTerm())

	l.VoteForLeader("b")
	require.Zero(t, l.DurableInTerm())
	flush(l)
	require.EqualValues(t, 2, l.DurableInTerm())
}

func TestLeaderCountsOnlyItsOwnTerm(t *testing.T) {
	l := newLog(t, 1)
	majorityHas := func(i raft.Index) bool {
		return l.Count(func(id raft.PeerID) raft.Index { return map[raft.PeerID]raft.Index{"a": i, "b": i}[id] })
	}
	l.Lead()
	require.NoError(t, l.Append(entry(2, 3), entry(2, 4)))

	require.False(t, majorityHas(2))
	require.False(t, l.OwnTermCommitted())
	require.True(t, majorityHas(3))
	require.True(t, l.OwnTermCommitted())

	l.Retire()
	require.False(t, majorityHas(4))
	require.EqualValues(t, 3, l.Commit())
}

func TestRestoreKeepsOnlyALogThatContinuesTheSnapshot(t *testing.T) {
	for snapshotTerm, last := range map[raft.Term]raft.Index{1: 4, 2: 3} {
		l := newLog(t, 1, 1, 1)

		l.Restore(0, raft.SnapshotMeta{Last: raft.LogID{Term: snapshotTerm, Index: 3}, Configuration: voters()})

		require.Equal(t, last, l.Last().Index)
		require.Equal(t, []raft.Index{3, 3, 3, 0}, []raft.Index{l.Verified(), l.Commit(), l.Dispatched(), l.Applied()})
	}
}

func TestConflictInAGapRemovesAllOfIt(t *testing.T) {
	l, marker := newLog(t), voters()
	marker.SkipTo = raft.LogID{Term: 2, Index: 100}
	require.NoError(t, l.Append(configuration(2, 2, marker)))
	flush(l)
	applyTo(l, 2)
	require.False(t, l.AcceptGap(marker.SkipTo), "no snapshot has the marker yet")
	l.SetSnapshot(snapshotAt(l, 2), 1)
	require.True(t, l.AcceptGap(marker.SkipTo))
	require.True(t, l.InGap(50))
	require.False(t, l.LacksState())
	require.NotEmpty(t, violation(func() { l.Truncate(50) }), "the gap is the current leader's")

	l.BeginTerm(raft.HardState{Term: 3})
	l.Truncate(50)

	require.Equal(t, raft.LogID{Term: 2, Index: 2}, l.Last())
	require.True(t, l.RemovesGap())
	flush(l)
	require.False(t, l.RemovesGap())
}

func TestLogThatBeginsAfterItsSnapshotLacksState(t *testing.T) {
	base := raft.LogID{Term: 1, Index: 10}
	l, err := New(Options{}, logmanager.Stored{HardState: raft.HardState{Term: 1}, Base: base, Last: base}, raft.SnapshotMeta{})
	require.NoError(t, err)

	require.True(t, l.LacksState())
	require.False(t, l.KnowsConfiguration())
	require.False(t, l.NeedsSnapshot(raft.LogID{Term: 1, Index: 9}))
	require.True(t, l.NeedsSnapshot(base))

	l.Restore(0, raft.SnapshotMeta{Last: base, Configuration: voters()})
	require.False(t, l.LacksState())
	require.True(t, l.Configuration().IsVoter("a"))
}

func TestWellFormed(t *testing.T) {
	l, prev := newLog(t), raft.LogID{Term: 1, Index: 1}
	wellFormed := func(entries ...raft.Entry) bool {
		return l.WellFormed(&message.AppendEntries{Prev: prev, Entries: entries})
	}
	require.True(t, wellFormed(entry(1, 2), entry(2, 3)))
	require.False(t, wellFormed(entry(1, 3)), "an index is missing")
	require.False(t, wellFormed(entry(2, 2), entry(1, 3)), "the term falls")
	require.False(t, wellFormed(entry(3, 2)), "the term has not begun")
}

func TestStateMachineStallsOnlyWhileItHasWork(t *testing.T) {
	l := newLog(t, 2, 2)
	l.Verify(3)
	l.CommitTo(3)
	require.False(t, l.ApplyStalled(time.Hour, time.Second))

	l.Dispatch(time.Hour, 2, 10)
	l.Dispatch(time.Hour, 3, 5)
	require.False(t, l.ApplyStalled(time.Hour, time.Second))
	require.True(t, l.ApplyStalled(time.Hour+time.Second, time.Second))

	l.AppliedTo(time.Hour+time.Second, 2)
	require.False(t, l.ApplyStalled(time.Hour+time.Second, time.Second))
	require.Equal(t, 5, l.ApplyingBytes())
}

// The log's writes are the entries 2 to 4, of term 2, and its configuration names no recovery.
func TestSnapshotOfAFirstRecoveryEndangersOnlyWritesThatReachItsIndex(t *testing.T) {
	for name, c := range map[string]struct {
		recovery raft.LogID
		want     bool
	}{
		"the log is longer":                   {raft.LogID{Term: 9, Index: 4}, true},
		"the log is the recovered one":        {raft.LogID{Term: 9, Index: 5}, false},
		"an early release has not named that": {raft.LogID{Term: 2, Index: 2}, false},
	} {
		s := raft.SnapshotMeta{Last: raft.LogID{Term: 10, Index: 20}, Configuration: raft.Configuration{Recovery: c.recovery}}
		require.Equal(t, c.want, newLog(t, 2, 2, 2).SnapshotEndangersWrites(c.recovery.Term, &s), name)
	}
}
