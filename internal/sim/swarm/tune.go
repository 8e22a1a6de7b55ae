package swarm

// MostTuned is the largest factor by which the simulator raises a running member's timeouts. It never lowers election
// timeouts below their initial values, because the check for premature elections relies on those values.
const MostTuned = 3

func (w *Swarm) drawTuning(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on := r.Chance(0.35)
	w.On[Tune] = on && !quiet
	w.Gap[Tune] = r.Between(w.Election/2, 10*w.Election)
	w.Span[Tune] = w.Election
}
