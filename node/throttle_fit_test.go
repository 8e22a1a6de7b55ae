package node_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// The tests in this file offer loads for which the state machine has time. The throttle must not fail them.

// distantFollower starts a sleepingCluster of three members with the given round trip, and returns a follower.
func distantFollower(t *testing.T, roundTrip, overhead time.Duration) *node.Node {
	c := sleepingCluster(t, 3, overhead)
	n := c.follower()
	c.setLinks(transport.Link{DelayMin: roundTrip / 2, DelayMax: roundTrip / 2})
	return n
}

// crowd makes calls in the background, and counts their failures.
type crowd struct {
	sync.WaitGroup
	mu               sync.Mutex
	refused, unknown int
}

// call begins a number of calls at the given interval.
func (c *crowd) call(n *node.Node, count int, interval, deadline time.Duration, command string) {
	for range count {
		c.Go(func() {
			err := applyWithin(n, deadline, command)
			c.mu.Lock()
			defer c.mu.Unlock()
			if errors.Is(err, raft.ErrBusy) {
				c.refused++
			} else if err != nil {
				c.unknown++
			}
		})
		time.Sleep(interval)
	}
}

func (c *crowd) requireServed(t *testing.T) {
	t.Helper()
	c.Wait()
	require.Zero(t, c.refused+c.unknown, "%d calls were refused, and %d timed out", c.refused, c.unknown)
}

func TestQuickCallsAreServedAfterOneLongCommand(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		roundTrip, overhead time.Duration
		long, deadline      time.Duration
		// The calls of the first period may fail, because the long command leaves them too little time.
		doomed time.Duration
	}{
		"the calls outlast it":          {time.Millisecond, 0, 4500 * time.Millisecond, 5 * time.Second, 0},
		"across regions":                {70 * time.Millisecond, 0, 4 * time.Second, 5 * time.Second, 0},
		"some callers give up":          {time.Millisecond, 5 * time.Millisecond, 4 * time.Second, 3 * time.Second, 1500 * time.Millisecond},
		"hasty callers, across regions": {70 * time.Millisecond, 0, 2 * time.Second, time.Second, 1500 * time.Millisecond},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			const interval = 10 * time.Millisecond
			n := distantFollower(t, c.roundTrip, c.overhead)
			var early, others crowd
			defer early.Wait()
			others.call(n, 1, 0, time.Minute, c.long.String())
			early.call(n, int(c.doomed/interval), interval, c.deadline, "20us")
			others.call(n, 500, interval, c.deadline, "20us")
			others.requireServed(t)
		})
	}
}

func TestFirstBurstOnSlowTransactionsFitsItsDeadline(t *testing.T) {
	slow.Test(t)
	for _, before := range []int{1, 2, 5, 40} {
		bubble.Run(t, fmt.Sprint(before, " calls before"), func(t *testing.T) {
			n := distantFollower(t, 80*time.Millisecond, 100*time.Millisecond)
			var callers crowd
			callers.call(n, before, 500*time.Millisecond, time.Second, "0s")
			callers.call(n, 500, 0, time.Second, "0s")
			callers.requireServed(t)
		})
	}
}

func TestIdleStateMachineRefutesTheEstimate(t *testing.T) {
	slow.Test(t)
	for roundTrip, deadline := range map[time.Duration]time.Duration{time.Millisecond: time.Second, 80 * time.Millisecond: 2 * time.Second} {
		bubble.Run(t, roundTrip.String(), func(t *testing.T) {
			n := distantFollower(t, roundTrip, 0)
			for range 3 {
				require.NoError(t, applyWithin(n, time.Minute, "2s"))
			}
			var callers crowd
			callers.call(n, 1000, 0, deadline, "20us")
			callers.requireServed(t)
		})
	}
}

func TestWindowGrowsWithTheTimeThatCallsSpendOutsideCommands(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct{ roundTrip, overhead time.Duration }{
		"long links":        {400 * time.Millisecond, 0},
		"slow transactions": {time.Millisecond, 400 * time.Millisecond},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := distantFollower(t, c.roundTrip, c.overhead)
			var callers crowd
			callers.call(n, 3000, 14*time.Millisecond, 5*time.Second, "10ms")
			callers.requireServed(t)
		})
	}
}

func TestImportKeepsTheStateMachineBusyOnLongLinks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const rows, each = 3000, 10 * time.Millisecond
		n, begun := distantFollower(t, 450*time.Millisecond, 0), time.Now()
		var pending sync.WaitGroup
		pending.Add(rows)
		for range rows {
			n.SubmitWait(t.Context(), []byte(each.String()), func(_ node.Result, err error) {
				assert.NoError(t, err)
				pending.Done()
			})
		}
		pending.Wait()
		require.Less(t, time.Since(begun), rows*each*3/2)
	})
}

// Between its slow commands, this overload leaves the state machine idle, as if the estimate were wrong.
func TestMixedOverloadEndsDespiteIdleMoments(t *testing.T) {
	slow.Test(t)
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 80 * time.Millisecond} {
		for slowOneIn, takes := range map[int]time.Duration{5: 200 * time.Millisecond, 20: 400 * time.Millisecond} {
			bubble.Run(t, fmt.Sprintf("round trip %v, one in %d is slow", roundTrip, slowOneIn), func(t *testing.T) {
				n, random := distantFollower(t, roundTrip, 0), rand.New(rand.NewPCG(1, 1))
				capacity := int(30*time.Second/takes) * slowOneIn
				var callers crowd
				for range 3 * capacity {
					command := "0s"
					if random.IntN(slowOneIn) == 0 {
						command = takes.String()
					}
					callers.call(n, 1, takes/time.Duration(3*slowOneIn), 10*time.Second, command)
				}
				callers.Wait()

				require.NoError(t, applyWithin(n, 5*time.Second, "0s"))
				require.Less(t, callers.unknown, capacity/4)
			})
		}
	}
}
