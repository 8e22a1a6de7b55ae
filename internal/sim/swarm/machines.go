package swarm

// drawMachines draws which state machines apply batches, and whether result types vary.
func (w *Swarm) drawMachines(r *Stream) {
	on, everywhere, some := r.Chance(0.6), r.Chance(0.5), uint(r.Pick(1<<(maxMachines+1)))
	if everywhere {
		some = 1<<(maxMachines+1) - 1
	}
	if on {
		w.Batchers = some
	}
	w.Results.Varied = r.Chance(0.6)
}
