package slowness

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

// query repeats a query that locks the plain state for the time takes, until stop is called.
func (m *machine) query(t *testing.T, takes, pause time.Duration, opts ...node.ReadOption) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			_, err := node.Query(t.Context(), m.node, func() (int, error) { m.holdLock(takes); return 0, nil }, opts...)
			assert.NoError(t, err)
		}
	})
	return func() { cancel(); running.Wait() }
}

func TestReportsOnAPlainMachineMoveNothing(t *testing.T) {
	slow.Test(t)
	for _, takes := range []time.Duration{50 * ms, 400 * ms, 1500 * ms} {
		bubble.Run(t, takes.String(), func(t *testing.T) {
			leader, others := start(t)
			defer leader.query(t, takes, ms)()
			load(t, 20*time.Second, others)
			require.True(t, leader.leads())
			require.NotContains(t, warnings(leader), " slow: ")
		})
	}
}

func TestQueriesThatWaitForApplyExcuseNothing(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		sick, others := start(t)
		defer sick.query(t, ms, 10*ms)()
		defer sick.query(t, ms, 10*ms, node.Mode(node.Stale))()
		defer sick.recover()
		slowRuns(sick)
		load(t, 10*time.Second, others)
		require.False(t, sick.leads())
	})
}

func TestReportsOutsideQueryMoveNothing(t *testing.T) {
	slow.Test(t)
	for _, takes := range []time.Duration{130 * ms, 400 * ms, 1500 * ms} {
		bubble.Run(t, takes.String(), func(t *testing.T) {
			leader, others := start(t)
			load(t, time.Second, others)
			var reports sync.WaitGroup
			defer reports.Wait()
			reports.Go(func() {
				for end := time.Now().Add(32 * time.Second); time.Now().Before(end); time.Sleep(230 * ms) {
					leader.holdLock(takes)
				}
			})
			load(t, 20*time.Second, others)
			require.True(t, leader.leads())
			require.NotContains(t, warnings(leader), " slow: ")

			slowRuns(leader)
			defer leader.recover()
			load(t, 12*time.Second, others)
			require.False(t, leader.leads(), "the reports must not hide a slow machine")
		})
	}
}
