package admission

import (
	"math"
	"sync/atomic"
	"time"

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

// SubmitWindow holds the commands of SubmitWait to the throttle's window. They can't take tickets at their estimated cost,
// because one goroutine submits thousands of them before the first has run. Instead, each command that completes shows how
// many fit into the window.
//
// The callers must queue up, so that only one of them at a time waits for the window and enters it. Only one goroutine at a time may call Applied.
type SubmitWindow struct {
	underWay, limit atomic.Int64
	// pausedAt is the time from which the import counts as ended or stalled, unless another command completes.
	pausedAt atomic.Int64
	// hurried counts the queued callers whose deadlines are near. While there is one, nobody waits for the window.
	hurried atomic.Int64
	// slow is true if the import's commands are known to need a limit.
	slow atomic.Bool
}

// Place describes the moment at which a command entered the [SubmitWindow]. It is zero for other commands.
type Place struct {
	entrance
	// tried is set if the leader runs the command on trial.
	tried bool
}

// IsTaken reports whether a command has entered the window at this place.
func (p Place) IsTaken() bool { return p.position > 0 }

// IsFull reports whether as many commands are under way as the window allows.
func (s *SubmitWindow) IsFull() bool { return s.underWay.Load() >= max(s.limit.Load(), minSubmits) }

// MustWait reports whether the first caller has to wait before it enters the window.
func (s *SubmitWindow) MustWait() bool { return s.IsFull() && s.hurried.Load() <= 0 }

// SubmitBy returns until when a caller with the given deadline may wait for the window. Its command then enters the log anyway, because
// a refusal would leave a hole in the import.
func SubmitBy(f Facts, deadline time.Duration) time.Duration { return deadline - f.window() }

// AddHurried adds n to the number of queued callers whose time from [SubmitBy] has passed.
func (s *SubmitWindow) AddHurried(n int64) { s.hurried.Add(n) }

// Enter counts a command as under way, until [SubmitWindow.Leave]. It calls estimate only for the first command after a pause,
// which begins a new import.
func (s *SubmitWindow) Enter(f Facts, tried bool, estimate func() Estimate) Place {
	p := Place{entrance{position: s.underWay.Add(1), at: f.Now, busy: f.Busy}, tried}
	if p.position == 1 {
		pausedAt := s.PausedAt()
		if f.Now >= pausedAt {
			// The commands of a new import may be slower than those of the last.
			s.limit.Store(firstSubmits)
			s.slow.Store(estimate().cost() > f.window()/submitGrowth)
		}
		s.pausedAt.Store(int64(max(pausedAt, f.Now+submitPauseWindows*f.window())))
	}
	return p
}

// Applied sets the limit after a command was applied. Only the time that the state machine has spent on
// commands lowers the limit, so a slow network or disk does not.
func (s *SubmitWindow) Applied(p Place, f Facts) {
	window, waited := f.window(), f.Busy-p.busy
	fitting := p.position * int64(window) / int64(max(waited, window/submitGrowth))
	fitting = max(fitting, p.passageUntil(f, p.tried).capacity(window), int64(f.MinCalls))
	s.slow.Store(waited > window/submitGrowth)
	if limit := s.limit.Load(); waited > window || fitting > limit || limit == unlimitedSubmits {
		s.limit.Store(fitting)
	}
	s.pausedAt.Store(int64(f.Now + submitPauseWindows*max(window, waited)))
}

// Leave stops counting a command that was applied or has failed.
func (s *SubmitWindow) Leave() { s.underWay.Add(-1) }

// PausedAt returns when a waiting caller must call [SubmitWindow.NotePause], unless a command completes before.
func (s *SubmitWindow) PausedAt() time.Duration { return time.Duration(s.pausedAt.Load()) }

// NotePause records that no command has completed for long. With slow commands, or without a quorum, it would be costly to lift the
// limit by mistake. So the limit only becomes twice the number of commands under way.
func (s *SubmitWindow) NotePause(f Facts) {
	s.limit.Store(2 * s.underWay.Load())
	s.pausedAt.Store(int64(f.Now + submitPauseWindows*f.window()))
}

// Progress describes how far the state machine has come.
type Progress struct {
	Applied, Committed raft.Index
	// Loaded grows while the state machine installs a snapshot, or waits for room on its disk. Finished grows with each slow
	// command that ends within a batch. In these cases the state machine is not blocked, although Applied stands still.
	Loaded   int64
	Finished time.Duration
	// InBatches is set if the state machine shows no progress between the commands of a batch.
	InBatches bool
	// LatestWereQuick is set if the last finished commands were all quick.
	LatestWereQuick bool
}

// Checks is what one waiting caller has seen of the state machine. The zero value is ready.
type Checks struct {
	last Progress
	// unchanged is the number of checks in a row that have seen no progress while committed entries were waiting.
	unchanged int
}

// CheckInterval returns how often a waiting caller must call [SubmitWindow.Check].
func CheckInterval(f Facts) time.Duration { return f.window() / 4 }

// Check lifts the limit if the state machine is blocked. The state machine may be waiting for this very caller, for instance for a lock that
// the caller holds. All writes would then wait until the caller has submitted its last command.
func (s *SubmitWindow) Check(c *Checks, p Progress) {
	if p.Applied != c.last.Applied || p.Loaded != c.last.Loaded || p.Finished != c.last.Finished || p.Applied >= p.Committed {
		c.unchanged = 0
	}
	c.last = p
	c.unchanged++
	needed := blockedChecks
	if p.InBatches {
		needed = blockedBatchChecks
	}
	// An earlier blockage makes quick commands look slow, because they have waited behind it.
	if c.unchanged >= needed && (!s.slow.Load() || p.LatestWereQuick) {
		s.limit.Store(unlimitedSubmits)
	}
}
