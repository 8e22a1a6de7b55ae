package swarm

// MostTuned is the largest factor by which the simulator raises a running member's timeouts. Election timeouts never
// drop below their initial values, or valid elections would be flagged as too early.
const MostTuned = 3

func (w *Swarm) drawTuning(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on := r.Chance(0.35)
	w.On[Tune] = on && !quiet
	w.Gap[Tune] = r.Between(w.Election/2, 10*w.Election)
	w.Span[Tune] = w.Election
}
