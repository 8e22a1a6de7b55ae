package node_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// sleepingBatches is a state machine whose batches take a fixed time, besides that of their commands.
type sleepingBatches struct {
	*journal
	overhead time.Duration
}

func (s sleepingBatches) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, s.Apply(e))
	}
	time.Sleep(s.overhead)
	return nil
}

// sleepingCluster starts a group whose commands are durations, such as "50ms". It applies batches if overhead is positive.
func sleepingCluster(t *testing.T, size int, overhead time.Duration) *cluster {
	c := newCluster(t, size, func(o *node.Options) {
		j := &journal{before: func(e raft.Entry) {
			d, _ := time.ParseDuration(string(e.Data))
			time.Sleep(d)
		}}
		o.ElectionTimeout, o.Store, o.StateMachine = time.Second, &memoryStore{}, j
		if overhead > 0 {
			o.StateMachine = sleepingBatches{j, overhead}
		}
	})
	c.delayMessages()
	c.converge()
	return c
}

func applyWithin(n *node.Node, limit time.Duration, command string) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err := n.Apply(ctx, []byte(command))
	return err
}

func TestPlainOverloadEndsWithItsCallers(t *testing.T) {
	slow.Test(t)
	for _, overhead := range []time.Duration{0, 5 * time.Millisecond} {
		for _, slowOneIn := range []int{1, 5} {
			bubble.Run(t, fmt.Sprintf("overhead %v, one in %d is slow", overhead, slowOneIn), func(t *testing.T) {
				const lasts, takes = 30 * time.Second, 200 * time.Millisecond
				c, random := sleepingCluster(t, 3, overhead), rand.New(rand.NewPCG(1, 1))
				capacity := int(lasts/takes) * slowOneIn
				var served, unknown atomic.Int64
				var callers sync.WaitGroup
				for i := range 4 * capacity {
					n, command := c.nodes[c.peers[i%3].ID], "0s"
					if random.IntN(slowOneIn) == 0 {
						command = takes.String()
					}
					callers.Go(func() {
						if err := applyWithin(n, 10*time.Second, command); err == nil {
							served.Add(1)
						} else if !errors.Is(err, raft.ErrBusy) || raft.OutcomeOf(err) != raft.NotAppended {
							unknown.Add(1)
						}
					})
					time.Sleep(lasts / time.Duration(4*capacity))
				}
				callers.Wait()

				require.NoError(t, applyWithin(c.leader(), 5*time.Second, "0s"))
				require.Greater(t, int(served.Load()), capacity*3/4)
				require.Less(t, int(unknown.Load()), capacity/2)
			})
		}
	}
}

func TestThrottleKeepsBatchesLargeIfSyncsAreSlow(t *testing.T) {
	slow.Test(t)
	for _, overhead := range []time.Duration{20 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		bubble.Run(t, overhead.String(), func(t *testing.T) {
			const rounds = 15
			n := sleepingCluster(t, 3, overhead).leader()
			require.NoError(t, applyWithin(n, time.Minute, "0s"))
			begun := time.Now()
			var callers sync.WaitGroup
			for range 300 {
				callers.Go(func() {
					for range rounds {
						assert.NoError(t, applyWithin(n, time.Minute, "0s"))
					}
				})
			}
			callers.Wait()
			// Without a throttle, a call waits for the batch that is running, and for its own.
			require.Less(t, time.Since(begun), (2*rounds+15)*overhead)
		})
	}
}

func TestPlainCallsWithoutDeadlineEnterTheLogAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sleepingCluster(t, 1, 0).leader()
		first, err := n.Apply(t.Context(), []byte("300ms"))
		require.NoError(t, err)
		var callers sync.WaitGroup
		defer callers.Wait()
		for range 20 {
			callers.Go(func() {
				_, err := n.Apply(t.Context(), []byte("300ms"))
				assert.NoError(t, err)
			})
		}
		time.Sleep(time.Second)
		require.Equal(t, first.Index+20, n.Status().Commit)
	})
}

func TestImportLeavesRoomForOtherCalls(t *testing.T) {
	for _, overhead := range []time.Duration{0, 5 * time.Millisecond} {
		bubble.Run(t, overhead.String(), func(t *testing.T) {
			c := sleepingCluster(t, 3, overhead)
			var imported atomic.Int64
			via := c.follower()
			go func() {
				for range 200 {
					via.SubmitWait(t.Context(), []byte("50ms"), func(_ node.Result, err error) {
						assert.NoError(t, err)
						imported.Add(1)
					})
				}
			}()
			for imported.Load() < 200 {
				require.NoError(t, applyWithin(c.leader(), 2*time.Second, "0s"))
			}
		})
	}
}

func TestSlowCommandsFailNoSubmitWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sleepingCluster(t, 1, 0).leader()
		var pending sync.WaitGroup
		pending.Add(60)
		submit := func(ctx context.Context) {
			for range 30 {
				n.SubmitWait(ctx, []byte("2s"), func(_ node.Result, err error) {
					assert.NoError(t, err)
					pending.Done()
				})
			}
		}
		// The caller with a deadline queues behind one that would wait for longer.
		go submit(t.Context())
		time.Sleep(time.Second)
		submit(within(t, time.Second))
		pending.Wait()
	})
}

func TestSubmitWaitGoesOnIfTheStateMachineWaitsForItsCaller(t *testing.T) {
	for batches, limit := range map[bool]time.Duration{false: time.Second, true: 4 * time.Second} {
		bubble.Run(t, fmt.Sprint("batches=", batches), func(t *testing.T) {
			lock := make(chan struct{}, 1)
			n := newCluster(t, 1, func(o *node.Options) {
				j := &journal{before: func(raft.Entry) { lock <- struct{}{}; <-lock }}
				o.StateMachine = j
				if batches {
					o.StateMachine = sleepingBatches{journal: j}
				}
			}).leader()
			for _, round := range []struct {
				commands int
				idle     time.Duration
			}{{100, 0}, {100, 0}, {1000, 0}, {100, 10 * time.Second}} {
				time.Sleep(round.idle)
				begun := time.Now()
				lock <- struct{}{}
				for i := range round.commands {
					n.SubmitWait(t.Context(), number(i), nil)
				}
				assert.LessOrEqual(t, time.Since(begun), limit, "%+v", round)
				time.Sleep(2 * time.Second)
				<-lock
				require.NoError(t, applyWithin(n, time.Minute, "last"))
			}
		})
	}
}

func TestASlowImportIsNotTakenForABlockedStateMachine(t *testing.T) {
	for name, c := range map[string]struct {
		overhead     time.Duration
		before, each string
	}{
		"new commands":   {0, "0s", "800ms"},
		"new batches":    {time.Millisecond, "0s", "200ms"},
		"known commands": {0, "2s", "2s"},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := sleepingCluster(t, 1, c.overhead).leader()
			require.NoError(t, applyWithin(n, time.Minute, c.before))
			var completed atomic.Int64
			for i := range int64(40) {
				n.SubmitWait(t.Context(), []byte(c.each), func(node.Result, error) { completed.Add(1) })
				assert.Less(t, i-completed.Load(), int64(20))
			}
			require.NoError(t, applyWithin(n, time.Hour, "0s"))
		})
	}
}
