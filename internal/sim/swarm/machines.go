package swarm

// drawMachines randomly chooses which state machines implement fsm.BatchApplier, and whether commands return results of
// different Go types.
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
