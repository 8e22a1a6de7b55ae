package placement

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// targetError marks a failure of a move or an addition that might not happen with another target process.
type targetError struct{ error }

// Unwrap returns the cause.
func (t targetError) Unwrap() error { return t.error }

func blamesTarget(err error) bool { return errors.As(err, new(targetError)) }

// targets tracks the load and the responsiveness of the processes to which replicas are moved. All groups in one call
// of Run share it.
type targets struct {
	mu       sync.Mutex
	replicas map[raft.PeerID]int       // each process's expected number of replicas after the run
	stalled  []raft.PeerID             // the processes on which a step has timed out
	copied   map[raft.PeerID]time.Time // when each process was last seen to receive snapshot data
}

func newTargets(loads []Load) *targets {
	t := &targets{replicas: map[raft.PeerID]int{}, copied: map[raft.PeerID]time.Time{}}
	for _, l := range loads {
		t.replicas[l.ID] = l.ReplicasAfter
	}
	return t
}

func (t *targets) noteCopy(id raft.PeerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.copied[id] = time.Now()
}

func (t *targets) lastCopy(id raft.PeerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.copied[id]
}

func (t *targets) noteStall(id raft.PeerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.stalled, id) {
		t.stalled = append(t.stalled, id)
	}
}

func (t *targets) hasStalled(id raft.PeerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.stalled, id)
}

// giveUp corrects the expected number of replicas per process after a move has failed: the replica stays on s.From, and
// does not reach s.To.
func (t *targets) giveUp(s Step) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replicas[s.From]++
	t.replicas[s.To]--
}

// run executes the group's next step of the plan. If the destination process fails, and the step allows other
// destinations (AnyTo), run tries those in turn. It updates the step's To field each time.
func (j *job) run(ctx context.Context) error {
	s := &j.steps[0]
	var tried []raft.PeerID
	if s.AnyTo && j.targets.hasStalled(s.To) {
		// An earlier step has timed out on this destination, so try to choose another process right away.
		j.redirect(ctx, tried)
	}
	for {
		err := j.attempt(ctx, *s)
		if !s.AnyTo || !blamesTarget(err) {
			return err
		}
		if isTemporary(err) {
			j.targets.noteStall(s.To)
		}
		failed := s.To
		if tried = append(tried, failed); !j.redirect(ctx, tried) {
			if j.replaceCutOffLeader(ctx, *s) {
				// Retry at once, because the next plan may begin by transferring the leadership back.
				err = j.attempt(ctx, *s)
			}
			if err != nil {
				j.targets.giveUp(*s)
			}
			return err
		}
		j.phase("passing over " + string(failed) + ": " + err.Error())
	}
}

// replaceCutOffLeader transfers leadership after a cluster's repair has failed because the leader does not reach the
// only target. It reports whether the group has a new leader. Balancing alone is not worth a transfer.
func (j *job) replaceCutOffLeader(ctx context.Context, s Step) bool {
	if j.repair == nil || !j.cutOff {
		return false
	}
	g, err := j.inspect(ctx)
	if err != nil || !j.processes.Leaves(s.From) && !g.Down(s.From) {
		return false
	}
	// If the transfer fails, the next plan fails in the same way and repeats the transfer.
	return j.post(ctx, g.Leader, "transfer", url.Values{}, &struct{}{}) == nil
}

// redirect chooses another target for the first step, and reports whether it found one.
func (j *job) redirect(ctx context.Context, tried []raft.PeerID) bool {
	var g *balance.Group
	for range len(j.contacts) + 1 { // ask each contact in turn, until the leader answers
		if g, _ = j.inspect(ctx); g != nil {
			break
		}
	}
	if g == nil {
		return false
	}
	t, s := j.targets, j.steps[0]
	t.mu.Lock()
	defer t.mu.Unlock()
	except := slices.Concat(tried, t.stalled)
	for _, later := range j.steps {
		except = append(except, later.To)
	}
	to, ok := j.processes.Substitute(g, s.From, t.replicas, except)
	if !ok {
		return false
	}
	t.replicas[s.To]--
	t.replicas[to]++
	// Replace the old destination in this step, and in later steps that make the new replica the leader or move it
	// again.
	for i := range j.steps {
		if later := &j.steps[i]; i == 0 || later.Kind == balance.StepTransfer && later.To == s.To {
			later.To = to
		} else if later.Kind == balance.StepMove && later.From == s.To {
			later.From = to
		}
	}
	return true
}
