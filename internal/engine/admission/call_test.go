package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWhichCallsNeedATicket(t *testing.T) {
	slow, plain, typed, limited := Estimate{Latest: 10 * ms}, Facts{}, Facts{Named: true}, Call{Deadline: time.Minute}
	require.False(t, limited.NeedsTicket(typed, Estimate{}, 1000), "a quick command")
	require.True(t, Call{}.NeedsTicket(typed, slow, 1))
	require.False(t, limited.NeedsTicket(plain, slow, 10), "all fit into the narrowest window")
	require.True(t, limited.NeedsTicket(plain, slow, 11))
	require.False(t, Call{}.NeedsTicket(plain, slow, 1000), "a plain call without a deadline")
}

func TestOnlySteadyWorkRefusesACallThatHasItsReserve(t *testing.T) {
	call, begun := Call{Begun: time.Second, Deadline: 5 * time.Second}, Facts{Now: time.Second, ElectionTimeout: time.Second}
	overloaded, stalled := call.BeginWait(begun), call.BeginWait(begun)
	require.Equal(t, 4*time.Second, overloaded.Until)
	require.False(t, overloaded.Extend(Facts{Now: overloaded.Until, SteadilyBusy: 2 * time.Second}))

	require.True(t, stalled.Extend(Facts{Now: stalled.Until, Busy: 3 * time.Second}))
	require.Equal(t, 4750*ms, stalled.Until)
	require.False(t, stalled.Extend(Facts{Now: stalled.Until}))
}

func TestCallThatHasWaitedAffordsAShorterBacklog(t *testing.T) {
	call, f := Call{Deadline: 10 * time.Second}, Facts{ElectionTimeout: time.Second}
	require.Equal(t, 1500*ms, call.backlog(f, 0))
	require.Equal(t, time.Second, call.backlog(f, 8*time.Second))
}
