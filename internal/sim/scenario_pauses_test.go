package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/test/slow"
)

const learnerCatchesUp = "I113 a saturated leader lets a learner catch up"

// saturatedRun is a group whose callers leave the state machines no idle time, and whose learner has fallen behind.
type saturatedRun struct {
	*slowRun
	learner *member
	// calls has the latest write of each caller, and begun the time at which that write began.
	calls [6]struct {
		*op
		begun time.Duration
	}
}

const saturatingEntry = 100 * time.Millisecond

func newSaturatedRun(r *slowRun) *saturatedRun {
	s := &saturatedRun{slowRun: r, learner: r.but(r.first)[0]}
	r.change(r.first, edit(message.EditDemote, s.learner))
	for _, m := range r.members {
		m.entryTime = saturatingEntry
	}
	// One batch of the learner takes long, as a restore does.
	stall := r.draw.Between(8*time.Second, 15*time.Second)
	s.learner.batchTime = stall
	s.saturate(time.Second)
	s.learner.batchTime = 0
	s.saturate(stall - 2*time.Second)
	return s
}

// saturate lets each caller write again as soon as it has an answer. It returns the share of the time that the acknowledged
// writes have taken on one state machine.
func (s *saturatedRun) saturate(d time.Duration) (share float64) {
	for end := s.now + d; s.now < end; s.elapse(saturatingEntry / 4) {
		for i := range s.calls {
			c := &s.calls[i]
			if c.op != nil && c.Fate < checkers.Acked && s.now-c.begun < 5*time.Second {
				continue
			}
			if c.op != nil && c.Fate == checkers.Acked {
				share += float64(saturatingEntry) / float64(d)
			}
			through := slices.DeleteFunc(s.but(s.learner), func(m *member) bool { return !m.up() })
			c.op, c.begun = s.writeOne(through[s.draw.Pick(len(through))]), s.now
		}
	}
	return share
}

func (s *saturatedRun) lag() time.Duration {
	leader, own := s.elect().machine.Status().Applied, s.learner.machine.Status().Applied
	return time.Duration(leader-min(own, leader)) * saturatingEntry
}

func (s *saturatedRun) awaitLearner() {
	for deadline := s.now + 2*time.Minute; s.lag() > 2*time.Second; s.saturate(time.Second) {
		s.check(s.now < deadline, learnerCatchesUp, "the learner is still %v behind", s.lag())
	}
}

// awaitPause returns while the leader holds commands back.
func (s *saturatedRun) awaitPause() {
	isHeld := func() bool {
		l := s.elect().machine.Status()
		return l.Applied == l.Last.Index
	}
	for deadline := s.now + time.Minute; !isHeld(); s.saturate(saturatingEntry) {
		s.check(s.now < deadline, learnerCatchesUp, "the leader makes no pause")
	}
}

func (s *saturatedRun) checkFullRate(when string) {
	share := s.saturate(45 * time.Second)
	s.check(share >= 0.95, learnerCatchesUp, "the callers get %.2f of the time %s", share, when)
}

var laggingLearners = []func(*saturatedRun){
	func(s *saturatedRun) {
		s.awaitLearner()
		s.saturate(10 * time.Second)
		s.checkFullRate("after the learner has caught up")
	},
	func(s *saturatedRun) {
		s.learner.entryTime = 2 * saturatingEntry
		s.checkFullRate("beside a learner that is too slow to catch up")
	},
	func(s *saturatedRun) {
		s.awaitLearner()
		s.saturate(10 * time.Second)
		s.learner.entryTime = saturatingEntry * 115 / 100
		s.saturate(10 * time.Second)
		s.checkFullRate("beside a learner that has caught up, and is a little slower")
	},
	func(s *saturatedRun) {
		s.awaitPause()
		s.learner.entryTime = 2 * saturatingEntry
		s.saturate(50 * time.Second)
		s.checkFullRate("beside a learner that does not gain by pauses")
	},
	func(s *saturatedRun) {
		s.awaitPause()
		s.learner.crash(false, 80*time.Second)
		s.saturate(15 * time.Second)
		s.checkFullRate("beside a learner that is down")
	},
	func(s *saturatedRun) {
		s.awaitPause()
		s.saturate(s.draw.Between(0, 3*time.Second))
		if leader := s.elect(); s.draw.Chance(0.5) {
			s.askTransfer(leader, "")
		} else {
			leader.crash(false, time.Second)
		}
		s.saturate(5 * time.Second)
	},
}

func TestScenarioSlownessOfALearnerUnderFullLoad(t *testing.T) {
	slow.Test(t)
	slownessSeeds(t, len(laggingLearners), func(seed uint64) Config {
		return handoverConfig(seed, func(r *slowRun) {
			laggingLearners[seed%uint64(len(laggingLearners))](newSaturatedRun(r))
			for _, m := range r.members {
				m.entryTime = 0
			}
			r.elapse(2 * time.Minute) // the learner ends its batch
		})
	})
}
