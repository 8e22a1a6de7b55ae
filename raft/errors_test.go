package raft_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

var leader = raft.Peer{ID: "n2", Addr: "host:7000"}

func TestOutcomeAndLeader(t *testing.T) {
	refused := &raft.Error{
		Op: "apply", Group: "g", Outcome: raft.NotAppended, Leader: leader, Err: raft.ErrNotLeader,
	}
	for name, c := range map[string]struct {
		err     error
		outcome raft.Outcome
		leader  raft.Peer
	}{
		"nil":        {nil, raft.Committed, raft.Peer{}},
		"foreign":    {io.EOF, raft.Unknown, raft.Peer{}},
		"a sentinel": {raft.ErrBusy, raft.Unknown, raft.Peer{}},
		"a context":  {context.Canceled, raft.Unknown, raft.Peer{}},
		"not leader": {refused, raft.NotAppended, leader},
		"wrapped":    {fmt.Errorf("order 7: %w", refused), raft.NotAppended, leader},
		"joined":     {errors.Join(io.EOF, refused), raft.NotAppended, leader},
		"committed": {
			&raft.Error{Outcome: raft.Committed, Err: raft.ErrStopped}, raft.Committed, raft.Peer{},
		},
		"zero values": {&raft.Error{Err: raft.ErrStopped}, raft.Unknown, raft.Peer{}},
		"the outer one": {
			&raft.Error{Outcome: raft.Unknown, Err: refused}, raft.Unknown, raft.Peer{},
		},
	} {
		require.Equal(t, c.outcome, raft.OutcomeOf(c.err), name)
		who, ok := raft.LeaderOf(c.err)
		require.Equal(t, c.leader, who, name)
		require.Equal(t, c.leader.ID != "", ok, name)
	}
	var e *raft.Error
	require.ErrorAs(t, fmt.Errorf("wrapped: %w", refused), &e)
	require.Same(t, refused, e)
	require.ErrorIs(t, refused, raft.ErrNotLeader)
	require.NotErrorIs(t, refused, raft.ErrNoLeader)
	require.True(t, refused.Is(raft.ErrNotLeader))
	require.False(t, refused.Is(raft.ErrNoLeader))
}

func TestErrorTexts(t *testing.T) {
	for want, err := range map[string]*raft.Error{
		"raft: apply in group g: not the leader (the leader is n2 at host:7000); " +
			"not appended, safe to retry": {
			Op: "apply", Group: "g", Outcome: raft.NotAppended, Leader: leader, Err: raft.ErrNotLeader,
		},
		"raft: apply in group g: stopped; outcome unknown": {
			Op: "apply", Group: "g", Err: raft.ErrStopped,
		},
		"raft: apply: stopped; committed": {
			Op: "apply", Outcome: raft.Committed, Err: raft.ErrStopped,
		},
		"raft: apply: " + raft.ErrKeyReused.Error() + "; not appended, and a retry fails again": {
			Op: "apply", Outcome: raft.NotAppended, Err: fmt.Errorf("%w", raft.ErrKeyReused),
		},
		"raft: apply: too large; not appended": {
			Op: "apply", Outcome: raft.NotAppended, Err: raft.ErrTooLarge,
		},
		"raft: read in group g: no leader known": {Op: "read", Group: "g", Err: raft.ErrNoLeader},
	} {
		require.EqualError(t, err, want)
	}
}

func TestSentinelsDiffer(t *testing.T) {
	all := []error{
		raft.ErrNotLeader, raft.ErrNoLeader, raft.ErrLeadershipLost, raft.ErrTransferring, raft.ErrBusy,
		raft.ErrTooLarge, raft.ErrTermChanged, raft.ErrStopped, raft.ErrFailed, raft.ErrChangeInProgress,
		raft.ErrConfigurationStale, raft.ErrCatchUp, raft.ErrCompacted, raft.ErrCorrupt,
		raft.ErrDiskFull, raft.ErrWrongCluster, raft.ErrRemoved, raft.ErrKeyReused, raft.ErrKeyExpired,
	}
	texts := map[string]bool{}
	for i, a := range all {
		for j, b := range all {
			require.Equal(t, i == j, errors.Is(a, b))
		}
		texts[a.Error()] = true
	}
	require.Len(t, texts, len(all))
}

func TestIsTimeout(t *testing.T) {
	wrap := func(err error) error { return &raft.Error{Op: "apply", Err: err} }
	require.True(t, raft.IsTimeout(wrap(context.DeadlineExceeded)))
	require.True(t, raft.IsTimeout(wrap(context.Canceled)))
	require.False(t, raft.IsTimeout(wrap(raft.ErrBusy)))
	require.False(t, raft.IsTimeout(nil))
}
