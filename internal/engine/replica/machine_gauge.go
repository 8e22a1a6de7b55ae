package replica

import (
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/engine/gauge"
	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Gauge returns what measures the state machine. The queries of a plain state machine report to it.
func (r *Replica) Gauge() *gauge.Machine { return &r.gauge }

// startGauge tells the gauge which kind of state machine it measures.
func (r *Replica) startGauge() {
	kind := gauge.Plain
	_, isExempt := r.opts.StateMachine.(extension.Unthrottled)
	switch {
	case r.opts.Typed != nil:
		kind = gauge.Typed
	case isExempt:
		kind = gauge.Untimed
	}
	_, batches := r.opts.StateMachine.(fsm.BatchApplier)
	r.gauge.Start(r.Now, batches && kind != gauge.Typed)
	r.gauge.TimeCommands(kind, r.Proposer.IsHoldingBack)
}

// attachGauge makes the applier report each batch, and the commands of a plain state machine.
func (r *Replica) attachGauge(a *apply.Applier) {
	a.Meter = r.gauge.Meter()
	a.Took = func(d time.Duration) {
		r.metrics.apply.add(d, 1)
		r.gauge.EndBatch(d, a.Applied())
	}
	a.Began = func(at time.Time, entries int) { r.gauge.BeginBatch(at.Sub(r.Epoch), a.Applied(), entries) }
	if r.opts.Typed == nil {
		advance := a.Progress
		a.Progress = func(applied raft.Index) {
			r.gauge.EntryApplied()
			advance(applied)
		}
	}
}
