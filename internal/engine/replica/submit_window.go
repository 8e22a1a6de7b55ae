package replica

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

const (
	// firstSubmits is how many commands of SubmitWait may be under way before the first of them has completed.
	firstSubmits = 16
	// minSubmits lets one command be committed while another is applied.
	minSubmits = 2
	// submitGrowth is the largest factor by which the limit grows in a short round trip. For long ones, see [passage.capacity].
	submitGrowth = 4
	// submitPauseWindows is the number of windows without a completed command after which an import has ended or stalled.
	submitPauseWindows = 10
	// unlimitedSubmits is the limit while the state machine is blocked.
	unlimitedSubmits = math.MaxInt64
	// blockedChecks is how many checks in a row, at four per window, must find no progress before a state machine counts as
	// blocked. blockedBatchChecks replaces it for ApplyBatch, which shows no progress between its commands.
	blockedChecks, blockedBatchChecks = 8, 32
)

// submitWindow holds the commands of SubmitWait to the throttle's window. They can't take tickets at their estimated cost,
// because one goroutine submits thousands of them before the first has run. Instead, each command that completes shows how
// many fit into the window.
type submitWindow struct {
	underWay, limit atomic.Int64
	// pausedAt is the time from which the import counts as ended or stalled, unless another command completes.
	pausedAt atomic.Int64
	// hurried counts the queued callers whose deadlines are near. While there is one, nobody waits for the window.
	hurried atomic.Int64
	// slow is true if the import's commands are known to need a limit.
	slow atomic.Bool
}

// submitPlace describes the moment at which a command entered the submitWindow. It is zero for other commands.
type submitPlace struct {
	entrance
	// tried is set if the leader runs the command on trial.
	tried bool
}

func (s *submitWindow) isFull() bool { return s.underWay.Load() >= max(s.limit.Load(), minSubmits) }

// timeToSubmit returns for how much longer a caller of SubmitWait may wait for the window, if the caller has a deadline.
// Its command then enters the log anyway, because a refusal would leave a hole in the import.
func (r *Replica) timeToSubmit(ctx context.Context) (left time.Duration, limited bool) {
	deadline, limited := ctx.Deadline()
	if !limited || !r.measuresCommands() {
		return 0, false
	}
	return time.Until(deadline) - r.window(), true
}

// awaitSubmitWindow waits until the window has room. Only the first caller in the submitQueue may call it.
func (r *Replica) awaitSubmitWindow(ctx context.Context) error {
	s := &r.submitWindow
	if !s.isFull() {
		return nil
	}
	var tooLate <-chan time.Time
	if left, limited := r.timeToSubmit(ctx); limited {
		tooLate = time.After(left)
	}
	stalled := time.NewTimer(time.Hour)
	defer stalled.Stop()
	check := time.NewTicker(r.window() / 4)
	defer check.Stop()
	var progress applyProgress
	for s.isFull() && s.hurried.Load() <= 0 {
		stalled.Reset(time.Duration(s.pausedAt.Load()) - r.now())
		select {
		case <-r.submitQueue.freed:
		case <-check.C:
			// The state machine may be waiting for this very caller, for instance for a lock that the caller holds. All
			// writes then wait until the caller has submitted its last command. An earlier blockage makes quick commands
			// look slow, because they have waited behind it.
			if progress.isBlocked(r) && (!s.slow.Load() || r.latestWereQuick()) {
				s.limit.Store(unlimitedSubmits)
			}
		case <-stalled.C:
			// With slow commands, or without a quorum, a wrong guess costs more. So the limit only doubles.
			s.limit.Store(2 * s.underWay.Load())
			s.pausedAt.Store(int64(r.now() + submitPauseWindows*r.window()))
		case <-tooLate:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-r.life.Done():
			return context.Cause(r.life)
		}
	}
	return nil
}

// applyProgress is what the last check has seen of the state machine.
type applyProgress struct {
	applied raft.Index
	loaded  int64
	busy    time.Duration
	// checks is the number of checks in a row that have seen these values while committed entries were waiting.
	checks int
}

// isBlocked makes one check. A state machine that installs a snapshot, or waits for room on its disk, is not blocked.
func (p *applyProgress) isBlocked(r *Replica) bool {
	now := applyProgress{r.applied.Load(), r.loaded.Load(), r.stateUses.Busy(), p.checks}
	if now != *p || now.applied >= r.published.Committed() {
		now.checks = 0
	}
	now.checks++
	*p = now
	if _, batches := r.opts.StateMachine.(fsm.BatchApplier); batches && r.meter != nil {
		return p.checks >= blockedBatchChecks
	}
	return p.checks >= blockedChecks
}

func (r *Replica) latestWereQuick() bool {
	if r.meter != nil {
		return r.meter.LatestWereQuick()
	}
	return r.stateUses.LatestWereQuick()
}

// knownCost returns what a command is expected to take, or 0 if the command is quick or has never run.
func (r *Replica) knownCost(cmd []byte, now time.Duration) time.Duration {
	if r.meter != nil {
		return r.meter.Cost(now)
	}
	return r.stateUses.Cost(r.opts.Typed.CommandName(cmd), now)
}

// enterSubmitWindow counts a command as under way. Only the first caller in the submitQueue may call it.
func (r *Replica) enterSubmitWindow(cmd []byte) submitPlace {
	s, now := &r.submitWindow, r.now()
	p := submitPlace{entrance: entrance{position: s.underWay.Add(1), at: now, busy: r.busyTime(now)}}
	if r.opts.Typed != nil {
		_, p.tried = r.opts.Typed.Prepare(cmd)
	}
	if p.position == 1 {
		pausedAt := s.pausedAt.Load()
		if int64(now) >= pausedAt {
			// The commands of a new import may be slower than those of the last.
			s.limit.Store(firstSubmits)
			s.slow.Store(r.knownCost(cmd, now) > r.window()/submitGrowth)
		}
		s.pausedAt.Store(max(pausedAt, int64(now+submitPauseWindows*r.window())))
	}
	return p
}

// resizeSubmitWindow sets the limit after a command was applied. Only the time that the state machine has spent on
// commands lowers the limit, so a slow network or disk does not.
func (r *Replica) resizeSubmitWindow(p submitPlace) {
	s, now, window := &r.submitWindow, r.now(), r.window()
	waited := r.busyTime(now) - p.busy
	fitting := p.position * int64(window) / int64(max(waited, window/submitGrowth))
	fitting = max(fitting, r.passageSince(p.entrance, p.tried).capacity(window))
	if r.meter != nil {
		fitting = max(fitting, int64(r.meter.MinCalls()))
	}
	s.slow.Store(waited > window/submitGrowth)
	if limit := s.limit.Load(); waited > window || fitting > limit || limit == unlimitedSubmits {
		s.limit.Store(fitting)
	}
	s.pausedAt.Store(int64(now + submitPauseWindows*max(window, waited)))
}
