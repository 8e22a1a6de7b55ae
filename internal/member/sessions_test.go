package member

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

func TestAttempts(t *testing.T) {
	const not, unknown = raft.NotAppended, raft.Unknown
	type failure struct {
		outcome raft.Outcome
		cause   error
	}
	for name, test := range map[string]struct {
		lost  bool // an earlier attempt
		last  failure
		retry Retry
		want  raft.Outcome
	}{
		"no leader":        {false, failure{not, raft.ErrNoLeader}, RetryLeader, not},
		"leader lost":      {false, failure{unknown, raft.ErrLeadershipLost}, RetryLeader, unknown},
		"result overtaken": {false, failure{unknown, raft.ErrCompacted}, RetryLeader, unknown},
		"in a snapshot": {false, failure{raft.Committed, raft.ErrCompacted}, RetryLeader,
			raft.Committed},
		"transfer":           {false, failure{not, raft.ErrTransferring}, RetryTransfer, not},
		"busy after a loss":  {true, failure{not, raft.ErrBusy}, RetryProgress, unknown},
		"removed":            {false, failure{not, raft.ErrRemoved}, RetryNever, not},
		"stopped after loss": {true, failure{not, raft.ErrStopped}, RetryNever, unknown},
		"context ended":      {false, failure{unknown, context.Canceled}, RetryNever, unknown},
		"disk full":          {false, failure{not, raft.ErrDiskFull}, RetryNever, not},
		"no result": {false, failure{raft.Committed, apply.ErrNoResult}, RetryNever,
			raft.Committed},
		"expired":             {false, failure{unknown, raft.ErrSessionExpired}, RetryNever, not},
		"expired after a try": {true, failure{unknown, raft.ErrSessionExpired}, RetryNever, unknown},
	} {
		a := Attempts{All: true}
		if test.lost {
			a.Failed(unknown, raft.ErrLeadershipLost)
		}
		retry, outcome := a.Failed(test.last.outcome, test.last.cause)
		require.Equal(t, test.retry, retry, name)
		require.Equal(t, test.want, outcome, name)
	}
	var a Attempts // others may have tried
	_, outcome := a.Failed(raft.Unknown, raft.ErrSessionExpired)
	require.Equal(t, raft.Unknown, outcome)
}

// A plain command might be applied twice.
func TestPlainCommandIsRepeatedOnlyWithoutALeader(t *testing.T) {
	a := Attempts{Plain: true}
	for cause, want := range map[error]Retry{
		raft.ErrNoLeader: RetryLeader, raft.ErrTransferring: RetryTransfer, raft.ErrBusy: RetryNever,
		raft.ErrLeadershipLost: RetryNever,
	} {
		retry, outcome := a.Failed(raft.NotAppended, cause)
		require.Equal(t, want, retry, "%v", cause)
		require.Equal(t, raft.NotAppended, outcome)
		retry, outcome = a.Failed(raft.Unknown, cause)
		require.Equal(t, RetryNever, retry, "%v", cause)
		require.Equal(t, raft.Unknown, outcome)
	}
}

func TestNumbers(t *testing.T) {
	var n Numbers
	for i := range uint64(apply.SessionWindow) {
		number, answered, ok := n.Next()
		require.True(t, ok)
		require.Equal(t, i+1, number)
		require.Zero(t, answered)
	}
	require.False(t, n.Answered(2), "1 has no answer yet")
	_, _, ok := n.Next()
	require.False(t, ok)
	require.True(t, n.Answered(1))
	number, answered, ok := n.Next()
	require.True(t, ok)
	require.Equal(t, uint64(apply.SessionWindow+1), number)
	require.Equal(t, uint64(2), answered)
	require.Empty(t, n.later)
}
