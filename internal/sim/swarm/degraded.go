package swarm

// drawDegraded chooses the parameters of long-lasting faults, such as dead links and hung disks. In a third of the
// runs, these outlast the other faults on a minority of the members.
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
