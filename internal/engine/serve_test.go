package engine

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/shard"
)

// tally is a member that counts its inputs, and wants one turn at a time that they set.
type tally struct {
	puppet
	inputs atomic.Int64
	taken  int64
	turns  atomic.Int64
	alarm  time.Duration
}

func (m *tally) Turn(*core.Output) (time.Duration, error) {
	m.taken += m.inputs.Swap(0)
	m.turns.Add(1)
	if m.slot.loop.engine.now() < m.alarm {
		return m.alarm, nil
	}
	return shard.Never, nil
}

func (m *tally) input() { m.inputs.Add(1); m.slot.Wake() }

func TestServeRunsTheTurnInTheCallingGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &tally{alarm: time.Second}
		m.slot = started(t, 1, func(err error) { t.Error(err) }).Add("g", m)
		synctest.Wait()
		m.slot.Serve(m.input)
		require.EqualValues(t, 1, m.turns.Load())
		synctest.Wait()
		synctest.Sleep(time.Minute)
		require.EqualValues(t, 2, m.turns.Load(), "the deadline is kept")

		for round := range int64(500) {
			var callers sync.WaitGroup
			for range 2 {
				callers.Go(m.input)
				callers.Go(func() { m.slot.Serve(m.input) })
			}
			callers.Wait()
			synctest.Wait()
			require.Equal(t, 5+4*round, m.taken, "no input is left waiting")
		}
	})
}
