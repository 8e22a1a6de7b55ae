package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// stallDisk keeps a Host from writing its log until the returned function is called.
func stallDisk(t *testing.T, h *Host) (resume func()) {
	stalled, resumed := make(chan struct{}), make(chan struct{})
	go func() {
		assert.NoError(t, h.runtime.Engine().AfterWrites(func() error {
			close(stalled)
			<-resumed
			return nil
		}))
	}()
	<-stalled
	return sync.OnceFunc(func() { close(resumed) })
}

// The commands arrive at the first Host. The disk of the last one stalls.
func TestHostWhoseDiskStallsKeepsToItsBudget(t *testing.T) {
	slow.Test(t)
	for _, leader := range []int{0, 2} {
		t.Run(fmt.Sprint("leaders on Host ", leader), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const groups, commands = 8, 100
				s := newScales(t)
				budget := s.hosts[2].runtime.UnwrittenBudget()
				*budget = *engine.NewBudget(smallBudget)
				members := s.start(groups, nil)
				for _, n := range firstOfEach(members) {
					_, err := n.TransferLeadership(t.Context(), s.peers[leader].ID)
					require.NoError(t, err)
				}
				s.use(members, 1, 1)
				resume := stallDisk(t, s.hosts[2])
				defer resume()

				var applied atomic.Int64
				for range commands {
					for _, n := range firstOfEach(members) {
						n.Submit(make([]byte, stuckCommand), func(_ Result, err error) {
							assert.NoError(t, err)
							applied.Add(1)
						})
					}
					<-time.After(time.Millisecond)
				}

				unwritten := 0
				for i := 2; i < len(members); i += 3 {
					status := members[i].Status()
					unwritten += int(status.Last-status.Durable) * stuckCommand
				}
				require.Greater(t, unwritten, smallBudget/2)
				require.LessOrEqual(t, unwritten, smallBudget+groups*(64<<10+stuckCommand))
				resume()
				<-time.After(10 * time.Second)
				require.EqualValues(t, groups*commands, applied.Load())
				s.use(members, 1, 1)
				<-time.After(time.Second)
				require.Zero(t, budget.Used())
			})
		})
	}
}

func TestReadersOfTheLogAreChargedToTheBudget(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const commands = 200
		s, gate := newScales(t), make(chan struct{})
		budget := s.hosts[0].runtime.CacheBudget()
		*budget = *engine.NewBudget(smallBudget)
		members := s.start(1, nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var got atomic.Int64
		go func() {
			for e, err := range members[0].FollowLog(ctx, 0) {
				<-gate
				if err == nil && len(e.Data) == stuckCommand {
					got.Add(1)
				}
			}
		}()

		s.use(members[:1], 1, stuckCommand)
		<-time.After(50 * time.Millisecond)
		s.use(members[:1], 9, stuckCommand)
		assert.GreaterOrEqual(t, budget.Used(), int64(9*stuckCommand), "the entries wait for the reader")
		for range commands - 10 {
			s.use(members[:1], 1, stuckCommand)
			assert.LessOrEqual(t, budget.Used(), int64(smallBudget))
		}

		close(gate)
		<-time.After(10 * time.Second)
		require.EqualValues(t, commands, got.Load(), "the reader gets the evicted entries from the disk")
		require.Zero(t, budget.Used())
	})
}
