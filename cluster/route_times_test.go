package cluster

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestRoutedCallsAreTraced(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		group := r.createWith("acme", 1)
		time.Sleep(time.Minute) // until the leaders are balanced
		leader := r.member("n1", group).Status().Leader.ID
		followers := slices.DeleteFunc(r.ids(), func(id raft.PeerID) bool { return id == leader })
		other, third := followers[0], followers[1]
		// add returns how long each phase of a command took, summed over its attempts.
		add := func(on *Cluster) map[string]time.Duration {
			phases := map[string]time.Duration{}
			ctx := node.WithTrace(r.minute(), func(_ context.Context, c node.Call) {
				assert.Equal(t, "add", c.Name)
				assert.Equal(t, group, c.Group)
				for _, p := range c.Phases {
					phases[p.Name] += p.End.Sub(p.Begin)
				}
			})
			_, err := tallyAdd.Do(ctx, on.Group("acme"), 1)
			assert.NoError(t, err)
			return phases
		}

		require.Equal(t, map[string]time.Duration{"commit": 0, "queue": 0, "trial": 0, "method": 0, "reply": 0}, add(r.up[leader]))
		require.Equal(t, map[string]time.Duration{"leader": 0, "replica": 0}, add(r.up[other]))

		// No replica sees the wait for an election, because each refuses the call at once.
		survivor := r.up[other]
		r.kill(leader, third)
		time.Sleep(3 * time.Second)
		waited := make(chan time.Duration)
		go func() { waited <- add(survivor)["leader"] }()
		time.Sleep(2 * time.Second)
		r.start(third)
		require.GreaterOrEqual(t, <-waited, 2*time.Second)
	})
}

func TestDeletionThatWaitsForDeliveriesIsNoSlowCommand(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t)
		b.down.Store(true)
		_, err := b.write()
		require.NoError(t, err)
		group := b.up["n1"].dir.group("acme").ID
		for _, c := range b.up {
			// The log line and the trace come from the same report.
			ctx := node.WithTrace(b.within(2*time.Second), func(_ context.Context, c node.Call) {
				if c.Group == group {
					assert.Less(t, c.Phases[len(c.Phases)-1].End.Sub(c.Phases[0].Begin), 250*time.Millisecond)
				}
			})
			require.ErrorIs(t, c.Delete(ctx, "acme"), typed.ErrUndelivered)
		}
	})
}
