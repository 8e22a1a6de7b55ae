package admission

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

type grants int

func (g *grants) Grant() { *g++ }

// request passes the figures of a to [Throttle.Request].
func (t *Throttle) request(command string, a allowance) *Ticket {
	return t.Request(Call{Command: command}, Facts{Now: a.now, ElectionTimeout: 2 * a.window, MinCalls: a.minCalls}, Estimate{Mean: a.cost}, new(grants))
}

func (k *Ticket) isGranted() bool { return *k.waiter.(*grants) == 1 }

func TestThrottleNeitherStrandsNorLeaksTickets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var th Throttle
		var open []*Ticket
		a := allowance{window: time.Second}
		for step := 0; step < 30 || len(open) > 0; step++ {
			a.cost = time.Duration(rapid.IntRange(0, 20).Draw(t, "cost")) * a.window / 10
			if step < 30 && (len(open) == 0 || rapid.Bool().Draw(t, "request")) {
				open = append(open, th.request(fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "name")), a))
			} else {
				i := rapid.IntRange(0, len(open)-1).Draw(t, "ticket")
				th.finish(open[i], a)
				open = slices.Delete(open, i, i+1)
			}
			require.Equal(t, len(open) > 0, slices.ContainsFunc(open, (*Ticket).isGranted))
		}
		require.Empty(t, th.queues)
	})
}

func TestCommandThatFillsTheWindowDelaysOnlySlowCommands(t *testing.T) {
	var th Throttle
	long := allowance{window: time.Second, cost: time.Minute}
	require.True(t, th.request("purge", long).isGranted())

	require.False(t, th.request("scan", long).isGranted())
	require.True(t, th.request("put", allowance{window: time.Second, cost: time.Millisecond}).isGranted())
}

func TestQuickNewcomersLetNoBacklogOfSlowCommandsPass(t *testing.T) {
	var th Throttle
	a := allowance{now: time.Minute, window: time.Second, cost: time.Second}
	var tickets []*Ticket
	for range 50 {
		tickets = append(tickets, th.request("", a))
	}
	waiting := func() int { return th.queues[0].waiting.Len() }
	th.finish(tickets[2], a) // the oldest caller that waits gives up
	before := waiting()

	a.now, a.cost = a.now+10*time.Millisecond, time.Millisecond
	th.finish(tickets[0], a)
	require.Equal(t, before-1, waiting())

	a.now += newestFirstFor
	th.finish(tickets[1], a)
	require.Zero(t, waiting(), "the estimate counts again once nobody gives up")
}

func TestLateCallsNarrowTheProbeForOverhead(t *testing.T) {
	var th Throttle
	a := allowance{window: time.Second, cost: time.Second, minCalls: 16}
	var tickets []*Ticket
	for range 50 {
		tickets = append(tickets, th.request("", a))
	}
	require.Equal(t, 16, th.queues[0].underWay)

	th.NoteLate(a.now)
	for _, k := range tickets[:16] {
		th.finish(k, a)
	}

	require.Equal(t, 3, th.queues[0].underWay)
}
