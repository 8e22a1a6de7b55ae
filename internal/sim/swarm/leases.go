package swarm

import "time"

// Leases holds the parameters that a seed draws for leases, and for other reads that depend on one member's clock.
type Leases struct {
	// On makes clients use lease reads and reads with bounded staleness, in addition to read index reads.
	On       bool
	Reads    uint          // bit mask of the machines with Options.LeaseReads
	Work     float64       // probability that a member has work that only the leader may do
	Local    float64       // fraction of reads that are served locally if possible
	MaxStale time.Duration // the longest staleness that a read allows
}

// ClockDrift is the fraction by which simulated leaders shorten their leases to allow for clock errors.
//
// A lease is thus 0.6 election timeouts long. An undetected suspension can extend it by half of ClockDrift, to 0.8. On
// the slowest simulated clock that takes 0.8/0.9 = 0.89 real election timeouts. This is safe, because even on the
// fastest clock a follower refuses to vote for 1/1.1 = 0.91.
const ClockDrift = 0.4

func (w *Swarm) drawLeases(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on, everywhere, some := r.Chance(0.4), r.Chance(0.6), uint(r.Pick(1<<(maxMachines+1)))
	l := Leases{
		On: on, Reads: some, Work: [...]float64{0, 0, 0.5, 1}[r.Pick(4)], Local: r.rate(0.2, 1),
		MaxStale: r.Between(w.Election/5, w.Election*3/2),
	}
	if everywhere {
		l.Reads = 1<<(maxMachines+1) - 1
	}
	for c := Suspend; c <= SetClock; c++ {
		may := r.Chance(0.5)
		w.On[c] = may && on && !quiet
		w.Gap[c] = r.Between(2*w.Election, 20*w.Election)
		w.Span[c] = r.Between(w.Election/2, 12*w.Election)
	}
	if !on {
		return
	}
	w.Leases, w.Limits.ClockDrift = l, ClockDrift
}

// LeaseReads reports whether a machine runs with Options.LeaseReads.
func (l *Leases) LeaseReads(machine int) bool { return l.On && l.Reads>>machine&1 == 1 }
