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
	return t.Request(Call{Command: command}, a.facts(), Estimate{Mean: a.cost}, new(grants))
}

func (t *Throttle) finish(k *Ticket, a allowance) { t.Return(k, a.facts(), Estimate{Mean: a.cost}) }

func (a allowance) facts() Facts {
	return Facts{Now: a.now, ElectionTimeout: 2 * a.window, MinCalls: a.minCalls}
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
				c := Call{Command: fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "name")), WaitedBefore: rapid.Bool().Draw(t, "waited"),
					Deadline: time.Duration(rapid.IntRange(0, 3).Draw(t, "deadline")) * time.Second}
				open = append(open, th.Request(c, a.facts(), Estimate{Mean: a.cost}, new(grants)))
			} else {
				i := rapid.IntRange(0, len(open)-1).Draw(t, "ticket")
				if open[i].isGranted() && rapid.Bool().Draw(t, "applied") {
					th.Applied(open[i], a.facts(), Estimate{Mean: a.cost}, a.cost)
				} else {
					th.finish(open[i], a)
				}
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

// backlog is a number of calls of a typed command that wait for a Throttle with a fixed estimate.
type backlog struct {
	Throttle
	facts    Facts
	estimate Estimate
	tickets  []*Ticket
}

func newBacklog(calls int, estimate time.Duration) *backlog {
	b := &backlog{facts: Facts{Now: time.Minute, ElectionTimeout: time.Second, Named: true}, estimate: Estimate{Mean: estimate}}
	for range calls {
		b.tickets = append(b.tickets, b.Request(Call{}, b.facts, b.estimate, new(grants)))
	}
	return b
}

// round applies the calls under way, each of which runs for the time each. Before that, the state machine is idle, and runs other
// commands, for the given times. It returns the number of calls that are under way afterwards.
func (b *backlog) round(idle, others, each time.Duration) int {
	calls := b.queues[0].underWay
	busy := others + time.Duration(calls)*each
	b.facts.Now, b.facts.Busy = b.facts.Now+idle+busy, b.facts.Busy+busy
	for _, k := range b.tickets[:calls] {
		b.Applied(k, b.facts, b.estimate, each)
	}
	b.tickets = b.tickets[calls:]
	return b.queues[0].underWay
}

func TestCheapCallsRefuteTheirEstimateBesideAnImport(t *testing.T) {
	cheap, dear := newBacklog(1000, 50*ms), newBacklog(1000, 50*ms)
	require.Equal(t, 11*maxGrowth, cheap.round(0, time.Second, ms/10))
	require.Equal(t, 11, dear.round(0, time.Second, 50*ms))
}

func TestOneQuickPassageLetsNoBacklogOfSlowCommandsPass(t *testing.T) {
	b := newBacklog(1000, 20*ms)
	for range 5 {
		b.round(160*ms, 0, 20*ms)
	}
	require.Less(t, b.round(160*ms, 0, 0), 50, "that is a second of work")
}

func TestCommandThatTurnsDearGainsNothingFromItsCheapPast(t *testing.T) {
	b := newBacklog(2000, 200*ms)
	for range 4 {
		b.round(0, time.Second, 3*ms)
	}
	require.Less(t, b.round(0, 0, 200*ms), 10)
}

func TestOnlyTheOldestCallerReversesTheOrderByGivingUp(t *testing.T) {
	for leaves, next := range map[int]int{1: 4, 2: 1} {
		b := newBacklog(5, time.Second)
		b.Return(b.tickets[leaves], b.facts, b.estimate)
		b.Return(b.tickets[0], b.facts, b.estimate)
		require.True(t, b.tickets[next].isGranted(), "after caller %d has left", leaves)
	}
}

func TestHastyCallsPassPatientOnesOnceOneHasGivenUp(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		oldest, newest, now time.Duration
		givesUp, passes     bool
	}{
		"hasty":                           {oldest: 10 * s, newest: 2 * s, givesUp: true, passes: true},
		"nobody has given up":             {oldest: 10 * s, newest: 2 * s},
		"that was long ago":               {oldest: 10 * s, newest: 4 * s, now: 3 * s, givesUp: true},
		"in the oldest one's second half": {oldest: 10 * s, newest: 6 * s, givesUp: true, passes: true},
		"nearly as patient":               {oldest: 10 * s, newest: 8 * s, givesUp: true},
		"the newest has no deadline":      {oldest: 10 * s, givesUp: true},
		"the oldest has no deadline":      {newest: 2 * s, givesUp: true, passes: true},
	} {
		var th Throttle
		f, e := Facts{}, Estimate{Mean: s}
		request := func(deadline time.Duration) *Ticket { return th.Request(Call{Deadline: deadline}, f, e, new(grants)) }
		running, oldest, hasty := request(c.oldest), request(c.oldest), request(s)
		if c.givesUp {
			th.Return(hasty, f, e)
		}
		f.Now = c.now
		newest := request(c.newest)
		request(c.oldest)
		th.Return(running, f, e)
		require.Equal(t, c.passes, newest.isGranted(), name)
		require.Equal(t, !c.passes, oldest.isGranted(), name)
	}
}

func TestNewCallsWithoutADeadlinePassOnceOneWasCanceled(t *testing.T) {
	for after, passes := range map[time.Duration]bool{time.Second: true, 3 * time.Second: false} {
		b := newBacklog(3, time.Second)
		b.Return(b.tickets[2], b.facts, b.estimate)
		b.facts.Now += after
		newest := b.Request(Call{}, b.facts, b.estimate, new(grants))
		b.Return(b.tickets[0], b.facts, b.estimate)
		require.Equal(t, passes, newest.isGranted(), "%v after the cancellation", after)
	}
}

func TestLateHastyCallsShortenTheBacklog(t *testing.T) {
	b := newBacklog(1000, 20*ms)
	hasty := Call{Begun: b.facts.Now, Deadline: b.facts.Now + time.Second}
	b.Return(b.Request(hasty, b.facts, b.estimate, new(grants)), b.facts, b.estimate)
	b.NoteLate(b.facts.Now)

	require.Less(t, b.round(0, 0, 20*ms), 10, "that is a fifth of a second of work")
}

func TestPatientCallsKeepHalfOfTheTimeInAFloodOfHastyOnes(t *testing.T) {
	var th Throttle
	f, e := Facts{}, Estimate{Mean: time.Second}
	var open []*Ticket
	request := func(c Call) { open = append(open, th.Request(c, f, e, new(grants))) }
	for range 1000 {
		request(Call{})
	}
	var patientTime time.Duration
	for f.Now < time.Minute {
		hasty := Call{Begun: f.Now, Deadline: f.Now + time.Second}
		request(hasty)
		th.Return(th.Request(hasty, f, e, new(grants)), f, e)

		i, ran := slices.IndexFunc(open, (*Ticket).isGranted), 400*ms
		if open[i].call.Deadline == 0 {
			ran = 100 * ms
			patientTime += ran
		}
		f.Now, f.Busy = f.Now+ran, f.Busy+ran
		th.Applied(open[i], f, e, ran)
		open = slices.Delete(open, i, i+1)
	}
	require.InDelta(t, 30, patientTime.Seconds(), 3)
}
