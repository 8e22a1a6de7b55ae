// Package calltime finds out where a command or a query has spent its time. It logs the calls that were slow, and
// passes the same phases to a caller that traces.
//
// The caller's goroutine notes in a [Call] when each phase begins. Meanwhile, a [History] records what occupies a
// group's state, and another what occupies the disk. Only if the call was slow or is traced does [Reporter.Report]
// compare them, to find what has held the call up.
//
// All times are durations on the clock of one Host, which never reads 0.
package calltime

import (
	"cmp"
	"iter"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Phase is a part of a call. A call skips some phases, and passes through the others in the order of the constants.
type Phase uint8

// The phases. docs/reference/HEALTH_REPORT.md explains them to users, so their names don't change.
const (
	Leader  Phase = iota // waiting for a leader, including the attempts that failed meanwhile
	Busy                 // waiting until the group has room for the command
	Upgrade              // waiting until all members run a program that can apply the command
	Trial                // waiting for the trial of an atomic command, and running that trial
	Commit               // waiting until this member knows that the command is committed
	Confirm              // waiting until the leader has confirmed a query's read index
	Replica              // waiting for the process to which a cluster has routed the call
	Apply                // all that follows the commit, for a state machine that is not of package typed
	Queue                // waiting for earlier commands, and for the state's lock
	Method               // running the application's method
	Reply                // waiting for the rest of the batch of commands, and for the caller's goroutine to run
	phases
)

var phaseNames = [phases]string{
	"leader", "busy", "upgrade", "trial", "commit", "confirm", "replica", "apply", "queue", "method", "reply",
}

// String returns the name under which the phase is logged and traced.
func (p Phase) String() string { return phaseNames[p] }

// Span is a period of time.
type Span struct{ Begun, Ended time.Duration }

// Length returns the duration of s.
func (s Span) Length() time.Duration { return s.Ended - s.Begun }

// overlap returns for how long both spans were under way.
func (s Span) overlap(t Span) time.Duration {
	return max(min(s.Ended, t.Ended)-max(s.Begun, t.Begun), 0)
}

// Call is the timeline of one command or query. It belongs to the caller's goroutine, and fits on its stack.
type Call struct {
	Span
	// Name is the registered name of the command or query. It is empty if the state machine is not of package typed.
	Name    string
	IsQuery bool
	// Index is the command's entry, or the entry up to which the query has waited. It is 0 if there is none.
	Index raft.Index
	// Tried is set for a command whose method also runs in a trial, here or on the leader.
	Tried bool
	// Starting is set if the call has waited for the first leader since the member's start. That is expected, so the
	// call is logged only if it fails.
	Starting bool
	// Peer is the process that has served the phase [Replica].
	Peer raft.PeerID

	// entered holds when each phase began, or 0 for a phase that the call has skipped.
	entered [phases]time.Duration
}

// Enter notes that a phase began at the given time, which ends the phase before. The first phase begins the call. Enter
// ignores the time 0.
func (c *Call) Enter(p Phase, at time.Duration) {
	if at != 0 {
		c.entered[p] = at
		c.Begun = cmp.Or(c.Begun, at)
	}
}

// Propose notes that an attempt of a command begins, with a trial or without.
func (c *Call) Propose(at time.Duration, tried bool) {
	first := Commit
	if tried {
		first = Trial
	}
	c.Tried = tried
	c.Enter(first, at)
}

// Skip forgets that a phase has begun, so that its time counts for the phase before.
func (c *Call) Skip(p Phase) { c.entered[p] = 0 }

// Truncate ends the call where its last phase, p, began. It reports whether enough is left to be of interest.
func (c *Call) Truncate(p Phase) bool {
	c.Ended, c.Peer = c.entered[p], ""
	c.Skip(p)
	return c.Length() >= longUse
}

// Retry discards the phases so far, and attributes their time to the reason for another attempt.
func (c *Call) Retry(reason Phase) {
	c.entered = [phases]time.Duration{}
	c.entered[reason] = c.Begun
}

// Ran notes when the call's method ran. It ignores the zero Span.
func (c *Call) Ran(method Span) {
	c.Enter(Method, method.Begun)
	c.Enter(Reply, method.Ended)
}

// Phases yields the phases of a call that has ended. They cover the whole call, without gaps or overlaps.
func (c *Call) Phases() iter.Seq2[Phase, Span] {
	return func(yield func(Phase, Span) bool) {
		current, begun := phases, c.Begun
		for p, at := range c.entered {
			if at == 0 {
				continue
			}
			if current != phases {
				// Several goroutines have read the clock for this call, and not always in the order of the phases.
				at = min(max(at, begun), c.Ended)
				if !yield(current, Span{begun, at}) {
					return
				}
				begun = at
			}
			current = Phase(p)
		}
		if current != phases {
			yield(current, Span{begun, c.Ended})
		}
	}
}
