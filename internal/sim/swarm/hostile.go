package swarm

import "time"

// Hostile is a machine with a certificate of the cluster that follows no rule: a non-member, or a
// learner, which may be removed. It sends only under its own id, as its certificate allows no
// other.
type Hostile struct {
	On      bool
	Learner bool          // the machine starts as a learner
	Removed bool          // the learner is removed soon
	Gap     time.Duration // mean time between two forged messages
	Replays float64       // fraction of messages that replay a received message
}

func (w *Swarm) drawHostile(r *Stream) {
	quiet := w.On == [Classes]bool{}
	h := Hostile{
		On: r.Chance(0.25) && !quiet, Learner: r.Chance(0.6), Removed: r.Chance(0.6),
		Gap: r.Between(w.Heartbeat/4, 2*w.Election), Replays: r.rate(0.05, 0.5),
	}
	strict := r.Unit()
	w.Limits.StrictMembership = strict < 0.1 || h.On && strict < 0.5
	if !h.On {
		h = Hostile{}
	}
	w.Hostile, w.On[Forged] = h, h.On
}
