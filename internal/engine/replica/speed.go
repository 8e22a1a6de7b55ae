package replica

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
)

// slowAfter is how long a member must be much slower than another to be reported, and to lose its leadership. It does not shrink
// with the election timeout, because the spikes of a healthy machine don't.
const slowAfter = 5 * time.Second

func (r *Replica) speedOptions() core.SpeedOptions {
	return core.SpeedOptions{Work: r.totalWork, Patience: slowAfter, KeepLeader: r.opts.KeepSlowLeader}
}

// totalWork implements core.SpeedOptions.Work. For package typed it counts only the commands' own time, without their trials
// and without their waits for queries.
func (r *Replica) totalWork() (machine, disk speed.Work) {
	if r.opts.Typed != nil {
		machine.Busy, machine.Count = r.stateUses.CommandTotals()
	} else {
		machine.Busy, machine.Count = r.applying.total(r.now()), uint64(r.applied.Load())
	}
	disk.Busy, disk.Count, disk.Bytes = r.host.engine.WriteTotals()
	return machine, disk
}

// stopwatch adds up periods, including the one under way: a slow state machine may spend many seconds on one batch. One goroutine
// starts and stops it, and any may read it.
type stopwatch struct {
	// state is the total while the stopwatch stands. While it runs, state is the total less the start time, less 1. That is
	// negative, because all periods lie between 0 and the start time.
	state atomic.Int64
	sum   time.Duration
}

func (s *stopwatch) start(now time.Duration) { s.state.Store(int64(s.sum - now - 1)) }

func (s *stopwatch) stop(took time.Duration) {
	s.sum += took
	s.state.Store(int64(s.sum))
}

func (s *stopwatch) total(now time.Duration) time.Duration {
	state := time.Duration(s.state.Load())
	if state < 0 {
		return state + 1 + now
	}
	return state
}
