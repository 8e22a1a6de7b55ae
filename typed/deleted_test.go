package typed_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
	states "github.com/jraft-go/jraft/typed/internal/store"
)

// lateRetry is a target that answers each command as a session does after a restart, with an error that only errors.Is matches.
type lateRetry struct{ first error }

func (r lateRetry) Apply(context.Context, []byte, ...node.ApplyOption) (node.Result, error) {
	return node.Result{Value: fmt.Errorf("%w", r.first)}, nil
}

func TestLateRetryLearnsThatItsGroupWasDeleted(t *testing.T) {
	to := lateRetry{states.ErrEnded}
	_, granting := newLeases().grant.Do(t.Context(), to, Grant{})
	for _, err := range []error{granting, typed.Release(t.Context(), to)} {
		require.ErrorIs(t, err, bridge.ErrNoGroup)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
	}
}
