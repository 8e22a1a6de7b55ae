package protections

import (
	"context"
	"time"
)

// gracefulStop stops the first member, which leads, as a rolling restart does.
type gracefulStop struct{ at time.Duration }

// drawStop draws a workload whose callers and importer are on the members that keep running.
func drawStop(seed uint64) *workload {
	d := newDice(seed, forStop)
	w := &workload{seed: seed, deployment: drawEqualMachines(d, oneOf(d, kinds...)), stop: &gracefulStop{at: d.duration(2*second, 3*second)}}
	if d.chance(0.6) {
		w.spreadOverRegions(d)
	}
	staying := w.serving()[1:]
	w.traffic = traffic{lasts: 6 * second, rate: d.scale(10, 100), via: staying, cost: d.duration(10*us, ms), spread: equalCosts,
		readShare: oneOf(d, 0, 0.3), deadline: oneOf(d, 0, 5*second, 10*second)}
	w.drawArrivals(d)
	if d.chance(0.6) {
		w.bulk = &bulkImport{at: second, via: oneOf(d, staying...), rows: 400, cost: d.duration(10*us, 2*ms), pause: 8 * ms}
	}
	return w
}

func (s *gracefulStop) play(m *member) result {
	time.Sleep(s.at)
	// This is the time that package service allows.
	ctx, cancel := context.WithTimeout(context.Background(), 10*second)
	defer cancel()
	return resultOf(time.Now(), m.stop(ctx))
}
