package repair

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Situation summarizes the cluster state that automatic repairs depend on. Its size does not grow with the number of
// groups.
type Situation struct {
	Decision
	// Directory increases whenever the cluster's directory changes.
	Directory uint64
	Pulses    map[raft.PeerID]Pulse
}

// Pace schedules the rounds of automatic repair. A round is expensive, because it queries every process about every
// group. So rounds are rare in a stable cluster, and back off in one that keeps changing. The backoff also limits the
// harm if a repair is repeatedly undone.
//
// Pace reads no clock: each call of Begin counts as one Interval.
type Pace struct {
	Interval time.Duration // time between polls
	// Longest is the maximum backoff between two rounds of repairs.
	Longest time.Duration
	// Calm is the time between repair rounds while the cluster is unchanged. Rounds must run even then, because the
	// cheap polls between them can't detect a hung replica.
	Calm time.Duration

	// basis is the cluster's state at the start of the last round of repairs.
	basis   *Situation
	settled bool          // the last round found nothing to do
	pause   time.Duration // backoff before the next round
	waited  time.Duration // time since the last round ended
}

// Begin reports whether to start a round of repairs. Call it once per Interval, unless a round is running.
func (p *Pace) Begin(s Situation) bool {
	p.waited += p.Interval
	switch {
	case p.basis == nil || p.Outdated(s):
		p.pause = 0
	case p.settled && p.waited < p.Calm && s.Directory == p.basis.Directory &&
		maps.Equal(s.Pulses, p.basis.Pulses):
		p.pause = max(0, p.pause-p.Interval) // the backoff decays while nothing changes
		return false
	case p.waited < p.pause:
		return false
	}
	p.basis = &s
	return true
}

// End records that a round of repairs has ended. Pass true if the round found nothing to do or wait for.
func (p *Pace) End(settled bool) {
	p.settled, p.waited, p.pause = settled, 0, min(max(2*p.pause, p.Interval), p.Longest)
}

// Outdated reports whether a process has restarted, or the set of allowed repairs has changed, since the last round of
// repairs began.
func (p *Pace) Outdated(s Situation) bool {
	return !s.Same(p.basis.Decision) ||
		!maps.EqualFunc(p.basis.Pulses, s.Pulses, func(a, b Pulse) bool { return a.Run == b.Run })
}
