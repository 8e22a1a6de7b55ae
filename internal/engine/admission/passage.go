package admission

import (
	"math"
	"time"
)

const (
	// In one round trip, the number of commands under way may be multiplied by minGrowth, and by one more for each idleStep for
	// which the state machine was idle, up to maxGrowth. So the commands that pass by mistake are few beside those that
	// have proved quick, and growth takes about the same time on short and long links.
	minGrowth, maxGrowth = 2, 8
	idleStep             = 25 * time.Millisecond
	// minIdleShare is the share of a passage below which idle time no longer justifies the present number of commands. The
	// fixed time of a batch counts as idle, so a lower share would let an import form batches that delay other calls for long.
	minIdleShare = 1.0 / 3
	// maxBacklogFactor limits the factor by which a long passage raises the backlog. An election lengthens a passage too.
	maxBacklogFactor = 3
)

// entrance describes the moment at which a command has passed the [Throttle] or the [SubmitWindow].
type entrance struct {
	// position is the number of commands that were under way, including this one.
	position int64
	// at and busy are the values of Facts.Now and Facts.Busy.
	at, busy time.Duration
}

// passage describes the way of one command from its entrance until it was applied.
type passage struct {
	position int64
	// The passage has taken the time took, of which the state machine has spent the time busy on commands.
	took, busy time.Duration
	// expected is how long as many commands of the same queue run on average, or 0 if that is unknown.
	expected time.Duration
}

// passageUntil returns the passage of a command that has just been applied. Set tried if the command had a trial.
func (e entrance) passageUntil(f Facts, tried bool) passage {
	p := passage{position: e.position, took: f.Now - e.at, busy: max(f.Busy-e.busy, 0)}
	if tried && !f.Leads {
		// While a follower is idle, the command may be waiting for the leader's trials.
		p.busy = p.took
	}
	return p
}

// capacity returns how many commands the state machine had time for. That is the number with which the passage would have had the
// given backlog of running time before it, or a higher one if the state machine would still have been idle.
//
// An estimate of the commands' cost is a guess, whereas a passage is a fact. So this many commands may be under way whatever the
// estimate says. That covers an estimate from other commands, a round trip that outlasts the window, and the fixed time of a batch.
func (p passage) capacity(backlog time.Duration) int64 {
	growth := growthAfter(p.idle())
	// In an overload of mixed commands, some passages are quick by chance. They must not let seconds of work into the log.
	if busy := max(p.busy, p.expected); busy > 0 {
		unused := min(float64(p.took), float64(p.idle())/minIdleShare, maxBacklogFactor*float64(backlog))
		growth = min(growth, max(float64(backlog), unused)/float64(busy))
	}
	if growth > 1 {
		// Round up, so that even a single command can become two.
		return int64(math.Ceil(growth * float64(p.position)))
	}
	return int64(growth * float64(p.position))
}

// fitting returns how many commands of the given cost fit into the given running time. Beside an import, the state machine is busy
// throughout every passage, so only this rule can show that the commands are cheaper than their estimate.
func (p passage) fitting(into, cost time.Duration) int64 {
	own := time.Duration(p.position) * cost
	return int64(min(growthAfter(p.took-own), float64(into)/float64(max(own, 1))) * float64(p.position))
}

func (p passage) idle() time.Duration { return max(p.took-p.busy, 0) }

// growthAfter returns the largest factor by which the commands under way may multiply after a passage in which they have not run for the time idle.
func growthAfter(idle time.Duration) float64 {
	return min(minGrowth+float64(max(idle, 0))/float64(idleStep), maxGrowth)
}
