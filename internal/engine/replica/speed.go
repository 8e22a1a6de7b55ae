package replica

import (
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/engine/gauge"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// slowAfter is how long a member must be much slower than another to be reported, and to lose its leadership. It does not shrink
// with the election timeout, because the spikes of a healthy machine don't.
const slowAfter = 5 * time.Second

func (r *Replica) speedOptions() core.SpeedOptions {
	return core.SpeedOptions{
		Work: r.totalWork, Processor: gauge.Processor, Patience: slowAfter,
		KeepLeader: r.opts.KeepSlowLeader, NoWarning: r.opts.Off.SlowWarning,
	}
}

// RecentlySlow implements bridge.Operation.RecentlySlow.
func (r *Replica) RecentlySlow() []raft.PeerID {
	if v := r.currentView(); r.now()-v.at < v.Seen.WasSlowFor {
		return v.Seen.WasSlow
	}
	return nil
}

// Gauge returns what measures the state machine. The queries of a plain state machine report to it.
func (r *Replica) Gauge() *gauge.Machine { return &r.gauge }

// attachGauge makes the applier report the start of each batch, and the progress of a plain state machine.
func (r *Replica) attachGauge(a *apply.Applier) {
	_, batches := r.opts.StateMachine.(fsm.BatchApplier)
	r.gauge.Start(r.now, batches && r.opts.Typed == nil)
	a.Began = func(at time.Time, entries int) { r.gauge.BeginBatch(at.Sub(r.epoch), a.Applied(), entries) }
	if r.opts.Typed == nil {
		advance := a.Progress
		a.Progress = func(applied raft.Index) {
			r.gauge.EntryApplied()
			advance(applied)
		}
	}
}

// totalWork implements core.SpeedOptions.Work. For package typed it counts only the commands' own time, without their trials
// and without their waits for queries.
func (r *Replica) totalWork() (machine, disk speed.Work) {
	machine = r.gauge.Totals(r.now(), r.applied.Load())
	if r.opts.Typed != nil {
		machine.Busy, machine.Count = r.stateUses.CommandTotals()
		machine.BetweenStalls = speed.Batch{}
	}
	disk.Busy, disk.Count, disk.Bytes = r.host.engine.WriteTotals()
	return machine, disk
}
