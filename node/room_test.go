package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// roomForTenLarge leaves room for ten commands of 1,000 bytes.
func roomForTenLarge(o *node.Options) {
	calm(o)
	o.MaxCommandBytes, o.MaxPendingBytes = 1100, 10*(1000+raft.FrameHead)
}

func TestBurstOfLargeValuesWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, roomForTenLarge)
		c.setLinks(lan)
		lead, follower := c.leader(), c.follower()
		begun, ctx := time.Now(), within(t, time.Minute)
		var callers sync.WaitGroup
		call := func(ctx context.Context, n *node.Node, opts ...node.ApplyOption) {
			callers.Go(func() {
				_, err := n.Apply(ctx, make([]byte, 1000), opts...)
				assert.NoError(t, err)
			})
		}
		for i := range 30 {
			call(ctx, lead)
			call(ctx, follower)
			call(ctx, lead, node.NoForward())
			call(t.Context(), lead, node.NoForward(), node.OnceByKey(fmt.Sprint(i), begun.Add(time.Hour)))
		}
		callers.Wait()
		require.Less(t, time.Since(begun), time.Second)
		require.Len(t, c.converge(), 120)
	})
}

// fullMember returns a member whose pending commands take all its room until the returned function is called.
func fullMember(t *testing.T) (*cluster, *node.Node, func()) {
	gate := make(chan struct{})
	c := newMemoryCluster(t, 1, func(o *node.Options) {
		roomForTenLarge(o)
		o.StateMachine = &journal{before: func(raft.Entry) { <-gate }}
	})
	n := c.leader()
	for range 10 {
		n.Submit(make([]byte, 1000), nil)
	}
	return c, n, func() { close(gate) }
}

func TestCallThatFindsNoRoomLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n, open := fullMember(t)
		full, begun := n.Status().PendingBytes, time.Now()

		_, err := n.Apply(within(t, 4*time.Second), []byte("late"))
		refused(t, err, raft.ErrBusy, raft.NotAppended)
		require.WithinRange(t, time.Now(), begun.Add(3*time.Second), begun.Add(4*time.Second-1))

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		time.AfterFunc(time.Second, cancel)
		_, err = n.Apply(ctx, []byte("canceled"))
		refused(t, err, raft.ErrBusy, raft.NotAppended)
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, full, n.Status().PendingBytes)

		open()
		synctest.Wait()
		require.Len(t, c.converge(), 10)
	})
}

func TestStopEndsTheWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n, open := fullMember(t)
		defer open()
		time.AfterFunc(time.Second, func() { _ = n.Stop(within(t, time.Second)) })
		_, err := n.Apply(within(t, time.Hour), []byte("x"))
		refused(t, err, raft.ErrStopped, raft.NotAppended)
	})
}

func TestCallsThatWaitForRoomAreBounded(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, n, open := fullMember(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		var callers sync.WaitGroup
		var returned atomic.Int64
		for range 32768 + 100 {
			callers.Go(func() {
				_, err := n.Apply(ctx, []byte("x"))
				assert.ErrorIs(t, err, raft.ErrBusy)
				returned.Add(1)
			})
		}
		synctest.Wait()
		assert.EqualValues(t, 100, returned.Load())

		cancel()
		callers.Wait()
		open()
		synctest.Wait()
		require.Len(t, c.converge(), 10)
	})
}

// A call that waits until less than a commit's time is left would trade a safe refusal for an unknown outcome.
func TestCallsThatWaitForRoomLeaveTimeForTheirCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deadline, callers = 500 * time.Millisecond, 100
		c := newMemoryCluster(t, 3, roomForTenLarge)
		c.setLinks(transport.Link{DelayMin: 50 * time.Millisecond, DelayMax: 50 * time.Millisecond})
		for _, n := range []*node.Node{c.leader(), c.follower()} {
			var all sync.WaitGroup
			var served, unknown atomic.Int64
			for i := range time.Duration(3 * callers) {
				all.Go(func() {
					time.Sleep(i * deadline / callers)
					if _, err := n.Apply(within(t, deadline), make([]byte, 1000)); err == nil {
						served.Add(1)
					} else if raft.OutcomeOf(err) != raft.NotAppended {
						unknown.Add(1)
					}
				})
			}
			all.Wait()
			require.Zero(t, unknown.Load())
			require.InDelta(t, 125, served.Load(), 75)
		}
	})
}

// The calls that waited must not use up the room with commands whose callers are about to leave.
func TestLastingLackOfRoomServesCallsAndEndsWithItsCallers(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const cost, lasts = 10 * time.Millisecond, 10 * time.Second
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			roomForTenLarge(o)
			o.StateMachine = &journal{before: func(raft.Entry) { time.Sleep(cost) }}
		})
		n := c.leader()
		var callers sync.WaitGroup
		var served atomic.Int64
		for range 3 * lasts / cost {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				if _, err := n.Apply(ctx, make([]byte, 1000)); err == nil {
					served.Add(1)
				} else if !errors.Is(err, raft.ErrBusy) || raft.OutcomeOf(err) != raft.NotAppended {
					t.Error(err)
				}
			})
			time.Sleep(cost / 3)
		}
		callers.Wait()
		require.Greater(t, served.Load(), int64(lasts/cost*9/10))
		require.Zero(t, n.Status().PendingBytes)
	})
}
