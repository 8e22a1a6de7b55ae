package routecalls

import (
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

var errShared = &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: raft.ErrBusy}

func TestALinkLastsAsLongAsItsError(t *testing.T) {
	r, other := new(Request), new(Request)
	err := r.Link(errShared)
	r.NoteCommand(err)
	require.Same(t, other, RequestOfError(other.Link(errShared)))
	runtime.GC()
	require.Same(t, r, RequestOfError(fmt.Errorf("item 1: %w", err)))
	require.Nil(t, RequestOfError(errShared))
	require.Nil(t, RequestOfError(raft.ErrBusy))

	key := weak.Make(err.(*raft.Error))
	require.Eventually(t, func() bool {
		runtime.GC()
		_, ok := links.Load(key)
		return !ok
	}, time.Minute, time.Millisecond)
}
