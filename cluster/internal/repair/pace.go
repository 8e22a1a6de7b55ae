package repair

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Situation summarizes the inputs of a repair round. Its size does not depend on the number of groups.
type Situation struct {
	Decision
	Directory uint64 // increases when the directory group's state changes
	Pulses    map[raft.PeerID]Pulse
}

// Pace decides when a repair round begins. A round is expensive, because it asks every process about every group. So
// rounds are rare while the cluster is unchanged, and back off while it keeps changing. The backoff also limits the
// harm if a repair is repeatedly undone. Pace reads no clock: each call of Begin counts as one Interval.
type Pace struct {
	Interval time.Duration // time between polls
	Longest  time.Duration // maximum backoff between rounds
	// Calm is the time between repair rounds while the cluster is unchanged. Rounds must run even then, because the
	// cheap polls between them can't detect a hung replica.
	Calm time.Duration

	basis   *Situation    // the situation when the last round began
	settled bool          // the last round found nothing to do
	pause   time.Duration // backoff before the next round
	waited  time.Duration // time since the last round ended
}

// Begin is called at each poll while no round is running, and reports whether to start a round.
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

// End records the end of a round. settled is true if the round found nothing to do or wait for.
func (p *Pace) End(settled bool) {
	p.settled, p.waited, p.pause = settled, 0, min(max(2*p.pause, p.Interval), p.Longest)
}

// Outdated reports whether the last repair round was planned on facts that no longer apply: the set of allowed repairs
// has changed since it began, or a process has restarted.
func (p *Pace) Outdated(s Situation) bool {
	return !s.Same(p.basis.Decision) ||
		!maps.EqualFunc(p.basis.Pulses, s.Pulses, func(a, b Pulse) bool { return a.Run == b.Run })
}
