package swarm

// MostTuned is the factor by which a member's timeouts may exceed those of the swarm. They are
// never shorter, because I34 goes by those of the swarm.
const MostTuned = 3

func (w *Swarm) drawTuning(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on := r.Chance(0.35)
	w.On[Tune] = on && !quiet
	w.Gap[Tune] = r.Between(w.Election/2, 10*w.Election)
	w.Span[Tune] = w.Election
}
