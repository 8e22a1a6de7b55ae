// Package pause decides when a leader holds commands back, so that a learner can catch up.
//
// A new member begins as far behind as its copy of the state has taken. If commands take all of a state machine's time, an
// equal machine applies them no faster than they arrive. The learner then never becomes ready, and so replaces no running voter.
// Only idle time lets it gain, so the leader leaves the state machines idle now and then.
//
// Pauses cost the callers time. So they begin only after a learner was seen not to gain without them, and last only while it
// gains. See docs/internals/decisions/0035-overload.md.
package pause

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// lapTimeouts is the least number of election timeouts over which a learner's pace is measured. A lap spans several pauses,
	// and outlasts a burst of calls.
	lapTimeouts = 10
	// hangTimeouts is the number of election timeouts without progress after which a learner gets no pauses. It is long, because a
	// learner reports progress only after each batch, and may take all that it lacks in one.
	hangTimeouts = 30
	// maxHoldTimeouts limits a pause whose backlog is long, or can't be committed.
	maxHoldTimeouts = 10

	// saturatedShare is the share of the time from which a busy state machine counts as saturated.
	saturatedShare = 0.9
	// A learner gains if it applies entries gainingPace times as fast as the leader. Below hopelessPace, pauses can't bring it there.
	gainingPace, hopelessPace = 1.1, 0.8
)

// Reading describes the leader's state machine at one moment.
type Reading struct {
	At time.Duration
	// Busy is how long the state machine has spent on entries so far.
	Busy time.Duration
	// FixedShare is the share of that time which does not depend on the size of a batch, as for a sync. Such work keeps a
	// state machine busy at any load, and larger batches save it.
	FixedShare float64
	Applied    raft.Index
}

func (r Reading) isSaturatedSince(before Reading) bool {
	return (1-r.FixedShare)*float64(r.Busy-before.Busy) >= saturatedShare*float64(r.At-before.At)
}

type phase uint8

const (
	watched phase = iota
	helped
	// finished means that the learner has had its pauses. If it got more, a slower machine would set the group's pace.
	finished
)

// Learner follows the state machine of one learner. The zero value is ready.
type Learner struct {
	phase phase
	// applied is the learner's applied index, which last rose at movedAt.
	applied raft.Index
	movedAt time.Duration
	// lap is the leader's reading when the learner's present lap began, and lapApplied is the learner's applied index at that time.
	// lapApplied is 0 until the learner makes progress.
	lap        Reading
	lapApplied raft.Index
	// nearGap is the number of entries that the leader applies in an election timeout. A learner that lacks no more has caught up.
	nearGap raft.Index
}

// Report records the learner's applied index. A learner that has restarted is measured anew.
func (l *Learner) Report(applied raft.Index, leader Reading, electionTimeout time.Duration) {
	before := l.applied
	if before == 0 || applied < before {
		*l = Learner{applied: applied}
		return
	}
	if applied == before {
		return
	}
	l.applied, l.movedAt = applied, leader.At
	if l.phase == helped && l.isNear(leader) {
		l.phase = finished
	}
	if l.lapApplied != 0 {
		if leader.At-l.lap.At < lapTimeouts*electionTimeout {
			return
		}
		l.judgeLap(leader, electionTimeout)
	}
	l.lap, l.lapApplied = leader, applied
}

func (l *Learner) isNear(leader Reading) bool { return l.applied+l.nearGap >= leader.Applied }

func (l *Learner) judgeLap(leader Reading, electionTimeout time.Duration) {
	entries := float64(max(leader.Applied-l.lap.Applied, 1))
	pace := float64(l.applied-l.lapApplied) / entries
	switch {
	case l.phase == helped && pace < gainingPace:
		l.phase = finished
	case l.phase == watched && leader.isSaturatedSince(l.lap) && hopelessPace <= pace && pace < gainingPace:
		l.nearGap = 1 + raft.Index(entries*float64(electionTimeout)/float64(leader.At-l.lap.At))
		if !l.isNear(leader) {
			l.phase = helped
		}
	}
}

// NeedsPauses reports whether the leader should pause for this learner.
func (l *Learner) NeedsPauses(now, electionTimeout time.Duration) bool {
	return l.phase == helped && now-l.movedAt < hangTimeouts*electionTimeout
}

// Cycle times a leader's pauses. After each election timeout for which the state machine was saturated, the leader holds commands
// back until it has applied its log, and then for another election timeout. The zero value is ready, and holds nothing back.
type Cycle struct {
	// opened is the reading from which saturation is measured. Its time is 0 before the first reading.
	opened Reading
	// until is when the present pause ends, or 0 outside a pause. It moves forward once the backlog is applied, which sets isIdle.
	until  time.Duration
	isIdle bool
}

// Advance begins or ends a pause. hasBacklog is true if the leader has accepted a command that it has not applied.
func (c *Cycle) Advance(leader Reading, hasBacklog bool, electionTimeout time.Duration) {
	now := leader.At
	switch {
	case c.Holds() && now < c.until:
		if !hasBacklog && !c.isIdle {
			c.until, c.isIdle = now+electionTimeout, true
		}
	case c.Holds() || c.opened.At == 0:
		*c = Cycle{opened: leader}
	case now-c.opened.At < electionTimeout:
	case leader.isSaturatedSince(c.opened):
		c.until = now + maxHoldTimeouts*electionTimeout
	default:
		c.opened = leader
	}
}

// Holds reports whether new commands must wait.
func (c *Cycle) Holds() bool { return c.until != 0 }

// Until returns when the present pause ends at the latest.
func (c *Cycle) Until() time.Duration { return c.until }
