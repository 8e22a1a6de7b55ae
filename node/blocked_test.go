package node_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestStuckStateMachineOfTheLeader: if Apply hangs on the leader alone, another member takes over
// and the group continues.
func TestStuckStateMachineOfTheLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var stuck atomic.Pointer[raft.PeerID]
		release := make(chan struct{})
		c := newCluster(t, 3, func(o *node.Options) {
			id := o.ID
			o.StateMachine = &journal{before: func(raft.Entry) {
				if s := stuck.Load(); s != nil && *s == id {
					<-release
				}
			}}
		})
		defer func() { // otherwise the member could not stop
			if stuck.Load() != nil {
				close(release)
			}
		}()
		first := c.leader()
		id := first.Status().ID
		stuck.Store(&id)
		pending := make(chan error, 1)
		go func() {
			_, err := first.Apply(within(t, time.Minute), []byte("x"))
			pending <- err
		}()
		var second *node.Node
		c.eventually(func() bool {
			for _, n := range c.nodes {
				if n != first && n.Status().Role == node.Leader {
					second = n
				}
			}
			return second != nil
		})
		// On a busy machine the leader may change once more.
		session, err := second.NewSession(within(t, 10*time.Second))
		require.NoError(t, err)
		_, err = session.Apply(within(t, 10*time.Second), []byte("y"))
		require.NoError(t, err)
		stuck.Store(nil)
		close(release)
		require.NoError(t, <-pending, "it was committed before")
		require.ElementsMatch(t, []string{"x", "y"}, c.converge())
	})
}
