package repair

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Situation is all that a round of repair depends on, in a size that does not grow with the number
// of groups.
type Situation struct {
	Decision
	Directory uint64 // rises when the directory changes
	Pulses    map[raft.PeerID]Pulse
}

// Pace decides when a round begins. A round asks every process about every group, so they are rare
// while nothing changes, and become rare while the changes don't end. That also bounds the
// harm of a step that something else undoes. Like a [Watch], it counts looks.
type Pace struct {
	Interval time.Duration // between looks
	Longest  time.Duration // pause between rounds that are due
	// Calm is the pause while nothing changes: a replica that hangs changes no pulse.
	Calm time.Duration

	basis   *Situation    // of the last round
	settled bool          // that has found nothing to do
	pause   time.Duration // before the next round
	waited  time.Duration // since the last one
}

// Begin is called at each look while no round runs, and reports whether one begins now.
func (p *Pace) Begin(s Situation) bool {
	p.waited += p.Interval
	switch {
	case p.basis == nil || p.Outdated(s):
		p.pause = 0
	case p.settled && p.waited < p.Calm && s.Directory == p.basis.Directory &&
		maps.Equal(s.Pulses, p.basis.Pulses):
		p.pause = max(0, p.pause-p.Interval) // calm earns a quick answer to the next change
		return false
	case p.waited < p.pause:
		return false
	}
	p.basis = &s
	return true
}

// End is called when the round has ended. It is settled if it has found nothing to do or wait for.
func (p *Pace) End(settled bool) {
	p.settled, p.waited, p.pause = settled, 0, min(max(2*p.pause, p.Interval), p.Longest)
}

// Outdated reports whether the last round began under another decision, or before a restart.
func (p *Pace) Outdated(s Situation) bool {
	return !s.Same(p.basis.Decision) ||
		!maps.EqualFunc(p.basis.Pulses, s.Pulses, func(a, b Pulse) bool { return a.Run == b.Run })
}
