package routecalls

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestEachRequestLinksItsOwnCopyOfASharedError(t *testing.T) {
	shared := &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: raft.ErrBusy}
	r, other := new(Request), new(Request)
	err := r.Link(shared)

	require.Same(t, other, RequestOfError(other.Link(shared)))
	require.Same(t, other, RequestOfError(other.Link(err)))
	require.Same(t, r, RequestOfError(fmt.Errorf("item 1: %w", err)))
	require.Nil(t, RequestOfError(shared))
	require.Nil(t, RequestOfError(raft.ErrBusy))
}
