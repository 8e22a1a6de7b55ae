package repair

import (
	"maps"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// stalls remembers, from round to round, the new replicas that have their data but don't apply it. It implements
// bridge.Stalls.
//
// A state machine that hangs looks just like one whose Restore builds something for a long time. So a move gives up a
// target after the time limit, and waits 16 times as long for each further target. A long Restore then ends, and no target is kept for good.
type stalls struct {
	limit time.Duration

	mu     sync.Mutex
	groups map[raft.GroupID]stall
}

type stall struct {
	// target has been at position from the time since on.
	target   raft.PeerID
	position int64
	since    time.Time
	// givenUp is the last target that the move has given up, or "".
	givenUp raft.PeerID
	// giveUps counts the targets that the move has given up.
	giveUps int
}

func newStalls(limit time.Duration) *stalls {
	return &stalls{limit: limit, groups: map[raft.GroupID]stall{}}
}

// IsOverdue implements bridge.Stalls.
func (s *stalls) IsOverdue(g raft.GroupID, target raft.PeerID, position int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.groups[g]
	if known.target != target || known.position != position {
		known.target, known.position, known.since = target, position, time.Now()
		s.groups[g] = known
	}
	// Divide the time, because a multiple of the limit could overflow.
	return time.Since(known.since)>>(4*known.giveUps) >= s.limit
}

// GiveUp implements bridge.Stalls.
func (s *stalls) GiveUp(g raft.GroupID, target raft.PeerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups[g] = stall{givenUp: target, giveUps: s.groups[g].giveUps + 1}
}

// givenUp returns the target that each unfinished move has given up, if any.
func (s *stalls) givenUp() map[raft.GroupID]raft.PeerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	targets := map[raft.GroupID]raft.PeerID{}
	for g, known := range s.groups {
		targets[g] = known.givenUp
	}
	return targets
}

// forget must be called when a group's move has succeeded.
func (s *stalls) forget(g raft.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.groups, g)
}

// keepPlanned forgets the groups that no longer need a new replica, such as deleted ones.
func (s *stalls) keepPlanned(plan balance.Plan) {
	pending := map[raft.GroupID]bool{}
	for _, step := range plan.Steps {
		pending[step.Group] = pending[step.Group] || addsReplica(step.Kind)
	}
	for _, skip := range plan.Skipped {
		pending[skip.Group] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.groups, func(g raft.GroupID, _ stall) bool { return !pending[g] })
}

func addsReplica(kind string) bool { return kind == balance.StepMove || kind == balance.StepAdd }
