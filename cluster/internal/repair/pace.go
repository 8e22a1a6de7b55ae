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

// Pace decides when a repair round begins. A round asks every process about every group, so rounds are rare while
// nothing changes, and back off while changes continue. The backoff also bounds the harm of a step that something else
// keeps undoing. Like [Watch], Pace measures time by counting polls.
type Pace struct {
	Interval time.Duration // time between polls
	Longest  time.Duration // maximum backoff between rounds
	// Calm is the time between rounds while nothing changes. Those rounds are needed to find hung replicas, because a
	// process's [Pulse] doesn't reveal them.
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

// Outdated reports whether the decision has changed, or a process has restarted, since the last round began.
func (p *Pace) Outdated(s Situation) bool {
	return !s.Same(p.basis.Decision) ||
		!maps.EqualFunc(p.basis.Pulses, s.Pulses, func(a, b Pulse) bool { return a.Run == b.Run })
}
