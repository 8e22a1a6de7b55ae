package repair

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// board holds the published Status. Its slices are replaced, never modified, so copies may share them.
type board struct {
	mu sync.Mutex
	Status
	// stuck is the number of groups that the last round could not repair. A warning is logged only when it changes.
	stuck int
	// concluded is the error text of the last repair round. It is kept to avoid logging the same error twice.
	concluded string
}

// Status returns the state of the Loop, without sending any request.
func (m *Loop) Status() Status {
	m.board.mu.Lock()
	defer m.board.mu.Unlock()
	return m.board.Status
}

// publishDecision records in the status which processes are silent, dead or crashing, and logs the changes.
func (m *Loop) publishDecision(d Decision, listed roster) {
	var silent []raft.PeerID
	for _, p := range listed.processes {
		if !slices.Contains(d.Heard, p.ID) {
			silent = append(silent, p.ID)
		}
	}
	b := &m.board
	b.mu.Lock()
	before := b.Status
	b.Active, b.Paused, b.Partitioned, b.Waiting = true, listed.paused, d.Partitioned, d.Waiting
	b.Silent, b.Dead, b.Crashing, b.Restarting = silent, d.Dead, d.Crashing, d.Restarting
	b.Full = d.Full
	b.mu.Unlock()

	for _, id := range d.Dead {
		if !slices.Contains(before.Dead, id) {
			m.Logger.Warn("cluster: a process has stayed silent, and is considered dead",
				"process", string(id), "for", m.DeadAfter)
		}
	}
	for _, id := range d.Crashing {
		if !slices.Contains(before.Crashing, id) {
			m.Logger.Warn("cluster: a process keeps crashing, so its replicas will be moved",
				"process", string(id), "for", m.DeadAfter)
		}
	}
	switch {
	case d.Waiting == "" || d.Waiting == before.Waiting:
	case d.Partitioned:
		m.Logger.Warn("cluster: mending waits", "why", d.Waiting)
	default:
		m.Logger.Info("cluster: mending waits", "why", d.Waiting)
	}
}

// publishResult records a repair round's error and the number of skipped groups in the status. It logs a warning for a
// new problem.
func (r *round) publishResult(plan balance.Plan, failure error) {
	obstacle, skipped := "", plan.Skipped
	if failure != nil {
		obstacle = failure.Error()
	} else if len(skipped) > 0 && len(plan.Steps) == 0 {
		// The plan changed nothing, so the reason for skipping the group still applies. Report it.
		obstacle = fmt.Sprintf("%s: %s", skipped[0].Group, skipped[0].Reason)
	}
	stuck := 0
	if len(plan.Steps) == 0 && r.decision.Waiting == "" {
		stuck = len(skipped)
	}
	b := &r.board
	b.mu.Lock()
	before, stuckBefore := b.concluded, b.stuck
	b.Moves, b.Pending, b.Skipped, b.stuck = nil, 0, len(skipped), stuck
	b.Obstacle, b.concluded = obstacle, obstacle
	b.mu.Unlock()
	switch {
	case failure != nil && obstacle != before:
		r.Logger.Warn("cluster: repair failed, and will be retried", "error", failure)
	case stuck > 0 && stuck != stuckBefore:
		r.Logger.Warn("cluster: some groups can't be repaired now", "groups", stuck, "first", obstacle)
	}
}

func (b *board) resign() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Status = Status{Rounds: b.Rounds, Done: b.Done, Failed: b.Failed}
}

func (b *board) beginRound() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Rounds++
}

func (b *board) beginSteps(steps int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Pending = steps
}

func (b *board) find(g raft.GroupID) (int, bool) {
	return slices.BinarySearchFunc(b.Moves, g,
		func(m Move, g raft.GroupID) int { return cmp.Compare(m.Group, g) })
}

func (b *board) underWay(g raft.GroupID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, found := b.find(g)
	return found
}

func (b *board) callOff(g raft.GroupID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at, found := b.find(g); found {
		b.Moves = slices.Delete(slices.Clone(b.Moves), at, at+1)
	}
}

func (b *board) note(p placement.Progress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := p.Step
	move := Move{Group: s.Group, Kind: s.Kind, From: s.From, To: s.To, Phase: p.Phase,
		Since: time.Now()}
	moves := slices.Clone(b.Moves)
	at, found := b.find(s.Group)
	if found {
		move.Since, moves = moves[at].Since, slices.Delete(moves, at, at+1)
	}
	switch {
	case p.Err != nil:
		b.Failed++
	case p.Phase == "":
		// A step has succeeded, so the previous round's error may be outdated. Clear it now, because this round may
		// take long.
		b.Done, b.Obstacle = b.Done+1, ""
	default:
		moves = slices.Insert(moves, at, move)
	}
	b.Moves, b.Pending = moves, p.Total-p.Ended
}
