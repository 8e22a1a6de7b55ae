package node_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestOverload offers twelve times what the state machines can take, on all members at once. It
// runs in a synctest bubble, so that it does not depend on the machine.
func TestOverload(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const (
			rate  = 1000 // commands in a second that a state machine can take
			bytes = 100
			limit = 100 * (raft.FrameHead + bytes)
		)
		c := newCluster(t, 3, func(o *node.Options) {
			o.ElectionTimeout, o.Store = time.Second, &memoryStore{}
			o.MaxCommandBytes, o.MaxPendingBytes = bytes, limit
			o.StateMachine = &journal{before: func(raft.Entry) { time.Sleep(time.Second / rate) }}
		})
		c.delayMessages()
		lead := c.leader()
		latency := func() time.Duration {
			begun := time.Now()
			_, err := lead.Apply(t.Context(), make([]byte, bytes))
			require.NoError(t, err)
			return time.Since(begun)
		}
		usual, term := latency(), lead.Status().Term

		var applied, refused, failed atomic.Int64
		done := func(_ node.Result, err error) {
			switch {
			case err == nil:
				applied.Add(1)
			case errors.Is(err, raft.ErrBusy) && raft.OutcomeOf(err) == raft.NotAppended:
				refused.Add(1)
			default:
				failed.Add(1)
			}
		}
		const seconds = 5
		for range seconds * rate {
			for _, n := range c.nodes {
				for range 4 {
					n.Submit(make([]byte, bytes), done)
				}
				require.LessOrEqual(t, n.Status().PendingBytes, int64(limit))
			}
			time.Sleep(time.Second / rate)
		}
		require.Greater(t, applied.Load(), int64(seconds*rate*8/10))
		require.Greater(t, refused.Load(), int64(seconds*rate*10))
		require.Zero(t, failed.Load())
		time.Sleep(time.Second)
		require.LessOrEqual(t, latency(), 2*usual)
		require.Equal(t, term, lead.Status().Term, "nothing keeps the heartbeats back")
		c.stopAll()
	})
}
