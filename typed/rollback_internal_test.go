package typed

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestFailedAppendsCopyAFullLogOnlyOnce(t *testing.T) {
	var state struct{ Events Log[int] }
	plan := newRollbackPlan(reflect.TypeOf(state), false)
	for i := range 100 {
		state.Events.Append(raft.Entry{Index: 1}, "", i)
	}
	state.Events.events.events = slices.Clip(state.Events.events.events)
	var s savepoint
	appendAndRollBack := func() (array *storedEvent) {
		s.begin(&plan, &state)
		defer s.rollBack()
		state.Events.Append(raft.Entry{Index: 2}, "", 0)
		return &state.Events.events.events[0]
	}

	appendAndRollBack()

	grown := &state.Events.events.events[0]
	require.Same(t, grown, appendAndRollBack())
	require.Len(t, state.Events.events.events, 100)
}
