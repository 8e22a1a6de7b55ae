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

// targetError marks a failure to place a replica on a process, where another process might work.
type targetError struct{ error }

// Unwrap returns the cause.
func (t targetError) Unwrap() error { return t.error }

func blamesTarget(err error) bool { return errors.As(err, new(targetError)) }

// targets tracks the load and responsiveness of the processes that receive replicas during one call of Run.
type targets struct {
	mu sync.Mutex
	// replicas is the number of replicas that each process will have once the plan is done.
	replicas map[raft.PeerID]int
	// stalled lists the processes on which adding a replica has timed out.
	stalled []raft.PeerID
	copied  map[raft.PeerID]time.Time // when each process was last seen to receive snapshot data
	// arrivals has a semaphore for each process that gets large replicas.
	arrivals map[raft.PeerID]chan struct{}
}

func newTargets(loads []Load) *targets {
	t := &targets{replicas: map[raft.PeerID]int{}, copied: map[raft.PeerID]time.Time{}, arrivals: map[raft.PeerID]chan struct{}{}}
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

// run executes the plan's next step for this group. If the destination process fails and Step.AnyTo is set, run tries
// other processes, and updates Step.To.
func (j *job) run(ctx context.Context) error {
	s := &j.steps[0]
	defer j.awaitTurn(ctx, *s)()
	j.tried = nil
	// retrying is the last destination that was given up although it might still succeed.
	var retrying raft.PeerID
	if s.AnyTo && j.targets.hasStalled(s.To) {
		// An earlier step has timed out on this destination, so try to choose another process right away.
		j.redirect(ctx)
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
		j.tried = append(j.tried, failed)
		if j.leavesRetry {
			retrying = failed
		}
		switch {
		case j.redirect(ctx):
		case retrying != "":
			// All other processes have failed, so the one that retries is the only destination after all.
			j.targets.mu.Lock()
			j.retarget(retrying)
			j.targets.mu.Unlock()
			retrying = ""
		default:
			if j.replaceCutOffLeader(ctx, *s) {
				// Retry under the new leader now, because the next plan might restore the old leader first.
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

// replaceCutOffLeader transfers leadership if the leader can't reach the only process that could take a new replica. It
// reports whether it did. Only automatic repairs are worth a transfer; load balancing is not.
func (j *job) replaceCutOffLeader(ctx context.Context, s Step) bool {
	if j.repair == nil || !j.cutOff {
		return false
	}
	g, err := j.inspect(ctx)
	if err != nil || (!j.processes.Leaves(s.From) && !g.Down(s.From)) {
		return false
	}
	// A failed transfer needs no retry here, because the next repair attempt repeats it.
	return j.post(ctx, g.Leader, "transfer", url.Values{}, &struct{}{}) == nil
}

// redirect chooses another destination process for the job's current step, and reports whether it found one.
func (j *job) redirect(ctx context.Context) bool {
	var g *balance.Group
	// Ask the group's known processes in turn, until the leader answers.
	for range len(j.contacts) + 1 {
		g, _ = j.inspect(ctx)
		if g != nil {
			break
		}
	}
	if g == nil {
		return false
	}
	j.targets.mu.Lock()
	defer j.targets.mu.Unlock()
	to, ok := j.substitute(g)
	if ok {
		j.retarget(to)
	}
	return ok
}

// hasSubstitute reports whether [job.redirect] would find another destination for the job's current step.
func (j *job) hasSubstitute(g *balance.Group) bool {
	j.targets.mu.Lock()
	defer j.targets.mu.Unlock()
	_, ok := j.substitute(g)
	return ok && j.steps[0].AnyTo
}

// substitute returns the best other destination for the job's current step. The caller must hold j.targets.mu.
func (j *job) substitute(g *balance.Group) (raft.PeerID, bool) {
	except := slices.Concat(j.tried, j.targets.stalled)
	for _, later := range j.steps {
		except = append(except, later.To)
	}
	return j.processes.Substitute(g, j.steps[0].From, j.targets.replicas, except)
}

// retarget changes the destination of the job's current step. The caller must hold j.targets.mu.
func (j *job) retarget(to raft.PeerID) {
	t, s := j.targets, j.steps[0]
	t.replicas[s.To]--
	t.replicas[to]++
	// Update the steps that refer to the replica's old destination: the current step, and later leadership transfers
	// and moves.
	for i := range j.steps {
		if later := &j.steps[i]; i == 0 || (later.Kind == balance.StepTransfer && later.To == s.To) {
			later.To = to
		} else if later.Kind == balance.StepMove && later.From == s.To {
			later.From = to
		}
	}
}
