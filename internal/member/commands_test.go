package member

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// caller waits for a command.
type caller struct {
	outcome raft.Outcome
	err     error
}

func (c *caller) Applied(raft.LogID, any, error) {}

func (c *caller) Refused(o raft.Outcome, cause error) { c.outcome, c.err = o, cause }

func (c *caller) refused(t *testing.T, o raft.Outcome, cause error) {
	t.Helper()
	require.ErrorIs(t, c.err, cause)
	require.Equal(t, o, c.outcome)
}

// place proposes a command that the core then places, and returns the work for the applier.
func (c *caller) place(all *Commands[*caller], term raft.Term, i raft.Index) apply.Work {
	return take(all, core.Output{Placed: []core.Placed{
		{ID: all.Propose(c), At: raft.LogID{Term: term, Index: i}},
	}})
}

func take(all *Commands[*caller], o core.Output) (w apply.Work) {
	all.OnOutput(&o, &w)
	return w
}

func entries(ids ...raft.LogID) (list []raft.Entry) {
	for _, id := range ids {
		list = append(list, raft.Entry{Term: id.Term, Index: id.Index})
	}
	return list
}

func TestCommandGetsTheResultOfItsOwnEntry(t *testing.T) {
	var all Commands[*caller]
	var mine, other, below, next caller
	mine.place(&all, 2, 5)
	other.place(&all, 1, 5)
	below.place(&all, 1, 4)
	next.place(&all, 2, 6)
	w := take(&all, core.Output{Apply: entries(raft.LogID{Term: 2, Index: 5})})
	require.Equal(t, []apply.Waiter{&mine}, w.Waiters)
	other.refused(t, raft.NotAppended, raft.ErrLeadershipLost)
	below.refused(t, raft.NotAppended, raft.ErrLeadershipLost)
	w = take(&all, core.Output{
		Apply: entries(raft.LogID{Term: 2, Index: 6}, raft.LogID{Term: 2, Index: 7}),
	})
	require.Equal(t, []apply.Waiter{&next, nil}, w.Waiters)
	require.NoError(t, next.err)
}

func TestCommandPositionArrivesAfterItsEntryWasDispatched(t *testing.T) {
	var all Commands[*caller]
	var late, early, unplaced caller
	all.StartAt(7)
	w := late.place(&all, 1, 7)
	require.Equal(t, []apply.Late{{At: raft.LogID{Term: 1, Index: 7}, Waiter: &late}}, w.Late)
	w = early.place(&all, 1, 8)
	require.Empty(t, w.Late)
	require.False(t, w.Keep)
	all.Propose(&unplaced)
	require.True(t, take(&all, core.Output{}).Keep, "its entry may be applied before it is placed")
}

func TestCommandsWithoutAResult(t *testing.T) {
	var all Commands[*caller]
	var busy, gone, covered, lost, left, unplaced caller
	take(&all, core.Output{Placed: []core.Placed{
		{ID: all.Propose(&busy), Err: raft.ErrBusy},
		{ID: all.Propose(&gone), Err: raft.ErrLeadershipLost, Unknown: true},
	}})
	busy.refused(t, raft.NotAppended, raft.ErrBusy)
	gone.refused(t, raft.Unknown, raft.ErrLeadershipLost)

	covered.place(&all, 1, 3)
	lost.place(&all, 1, 9)
	left.place(&all, 2, 10)
	all.Propose(&unplaced)
	take(&all, core.Output{Restore: &raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: 5}}})
	covered.refused(t, raft.Committed, raft.ErrCompacted)
	take(&all, core.Output{OutcomeUnknown: 1, Committed: 5})
	lost.refused(t, raft.Unknown, raft.ErrLeadershipLost)
	require.NoError(t, left.err)
	all.End(raft.ErrStopped)
	left.refused(t, raft.Unknown, raft.ErrStopped)
	unplaced.refused(t, raft.Unknown, raft.ErrStopped)
}

// A snapshot has replaced the entry of a command that waits. What is known of the command follows
// from the terms.
func TestCommandsBelowASnapshot(t *testing.T) {
	for term, want := range map[raft.Term]raft.Outcome{
		3: raft.Unknown, 4: raft.Committed, 5: raft.NotAppended,
	} {
		var all Commands[*caller]
		var one caller
		one.place(&all, term, 7)
		take(&all, core.Output{Restore: &raft.SnapshotMeta{Last: raft.LogID{Term: 4, Index: 9}}})
		require.Equal(t, want, one.outcome, "term %d", term)
	}
}
