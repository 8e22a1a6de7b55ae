package swarm

// MostTuned is the largest factor by which Tune lengthens a member's timeouts. It never shortens the election or
// suspicion timeout, because I34 is checked against the swarm's values.
const MostTuned = 3

func (w *Swarm) drawTuning(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on := r.Chance(0.35)
	w.On[Tune] = on && !quiet
	w.Gap[Tune] = r.Between(w.Election/2, 10*w.Election)
	w.Span[Tune] = w.Election
}
