package mend

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Situation is all that a round of mending depends on, in a size that does not grow with the number
// of groups.
type Situation struct {
	Decision
	Directory uint64 // rises when the directory changes
	Pulses    map[raft.PeerID]Pulse
}

// Outcome is how a round has ended.
type Outcome int

// The outcomes.
const (
	Settled    Outcome = iota // there was nothing to do
	Progressed                // a step has succeeded
	Stuck                     // something is left, and no step has succeeded
)

// Pace decides when a round begins. A round asks every process about every group, so there is none
// while nothing changes, and they become rare while they achieve nothing. Like a [Watch], it counts
// looks.
type Pace struct {
	Interval time.Duration // between looks
	Longest  time.Duration // pause between rounds that are due

	basis   *Situation // of the last round
	outcome Outcome
	pause   time.Duration // before the next round
	waited  time.Duration // since the last one
}

// Begin is called at each look while no round runs, and reports whether one begins now.
func (p *Pace) Begin(s Situation) bool {
	p.waited += p.Interval
	switch {
	case p.basis == nil || !s.Same(p.basis.Decision) || restarted(p.basis.Pulses, s.Pulses):
		p.pause = 0
	case p.outcome == Settled && s.Directory == p.basis.Directory &&
		maps.Equal(s.Pulses, p.basis.Pulses):
		p.pause = max(0, p.pause-p.Interval) // calm earns a quick answer to the next change
		return false
	case p.waited < p.pause:
		return false
	}
	p.basis = &s
	return true
}

// End is called when the round has ended.
func (p *Pace) End(o Outcome) {
	p.outcome, p.waited = o, 0
	if p.pause = min(max(2*p.pause, p.Interval), p.Longest); o == Progressed {
		p.pause = 0
	}
}

func restarted(before, now map[raft.PeerID]Pulse) bool {
	return !maps.EqualFunc(before, now, func(a, b Pulse) bool { return a.Run == b.Run })
}
