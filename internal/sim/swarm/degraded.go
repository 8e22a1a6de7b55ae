package swarm

// drawDegraded draws lasting faults for a third of the seeds. After the safety phase only a
// majority heals there, and the other members keep some of these faults.
func (w *Swarm) drawDegraded(r *Stream) {
	quiet := w.On == [Classes]bool{}
	for c := Lane; c <= Hang; c++ {
		on := r.Chance(0.4)
		w.On[c] = on && !quiet
		w.Gap[c] = r.Between(2*w.Election, 20*w.Election)
		w.Span[c] = r.Between(w.Election/2, 12*w.Election)
	}
	w.Degraded = r.Chance(0.33) && w.Members > 2
	for c := DeadLink; c <= DeadMember; c++ {
		on := r.Chance(0.6)
		w.On[c] = on && w.Degraded
		w.Rate[c] = r.rate(0.1, 0.9)
	}
	w.Rate[DeadMember] = min(4*w.Rate[DeadMember], 1)
}
