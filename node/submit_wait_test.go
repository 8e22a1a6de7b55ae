package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func roomForTen(o *node.Options) {
	o.ElectionTimeout, o.Store = time.Second, &memoryStore{}
	o.MaxCommandBytes, o.MaxPendingBytes = 8, 10*(raft.FrameHead+8)
}

func TestSubmitWaitLosesNothingAndKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			roomForTen(o)
			o.StateMachine = &journal{before: func(raft.Entry) { time.Sleep(time.Millisecond) }}
		})
		c.converge()
		var wg sync.WaitGroup
		for id, n := range c.nodes {
			wg.Add(300)
			wg.Go(func() {
				for i := range 300 {
					n.SubmitWait(t.Context(), fmt.Appendf(nil, "%s %05d", id, i), func(_ node.Result, err error) {
						if err != nil {
							t.Error(err)
						}
						wg.Done()
					})
				}
			})
		}
		wg.Wait()
		by := map[string][]string{}
		for i, command := range c.converge() {
			if i == 300 {
				for id := range c.nodes {
					require.Greater(t, len(by[string(id)]), 10, "%s gets its turns", id)
				}
			}
			by[command[:2]] = append(by[command[:2]], command)
		}
		for id := range c.nodes {
			require.Len(t, by[string(id)], 300)
			require.True(t, slices.IsSorted(by[string(id)]))
		}
	})
}

func TestSubmitWaitServesCallersInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		c := newCluster(t, 1, func(o *node.Options) {
			roomForTen(o)
			o.StateMachine = &journal{before: func(raft.Entry) { <-resume }}
		})
		n := c.leader()
		for i := range 10 {
			n.SubmitWait(t.Context(), number(i), nil)
		}
		errs := make(chan error, 1)
		report := func(_ node.Result, err error) { errs <- err }
		for _, command := range []string{"largest", "b", "c"} {
			n.SubmitWait(within(t, time.Millisecond), []byte("late"), report)
			err := <-errs
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			go n.SubmitWait(t.Context(), []byte(command), nil)
			synctest.Wait()
		}
		close(resume)
		synctest.Wait()
		require.Equal(t, []string{"largest", "b", "c"}, c.converge()[10:])

		n.SubmitWait(t.Context(), make([]byte, 9), report)
		require.ErrorIs(t, <-errs, raft.ErrTooLarge)
		c.stop("n1")
		n.SubmitWait(t.Context(), nil, report)
		require.ErrorIs(t, <-errs, raft.ErrStopped)
	})
}
