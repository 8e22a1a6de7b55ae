package swarm

import "time"

// Leases holds a run's random parameters for leader leases and for reads with bounded staleness.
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
// The value makes a lease end before any follower may vote again. With an election timeout of T, a lease lasts 0.6T,
// plus up to 0.2T if the machine is suspended without noticing. If the leader's clock is 10% slow, that is 0.89T of
// real time. A follower refuses to vote for T, which is still 0.91T of real time if its clock is 10% fast.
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
