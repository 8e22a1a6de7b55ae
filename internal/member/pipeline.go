package member

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Pipeline decides when the ordered commands of a session are sent, and what their callers are told. It does no I/O. The group
// keeps the order, by refusing a command whose predecessor it has not applied. See docs/internals/decisions/0041-pipelines.md.
//
// While all goes well, [Pipeline.Next] returns each command for one attempt. A failed attempt stalls the pipeline. Once all
// attempts have ended, [Pipeline.Retry] returns the oldest command alone. If that command is applied, Next returns the others again.
// Otherwise the pipeline has failed, and sends nothing more.
//
// Invariant: a command has at most one attempt whose end is awaited.
type Pipeline[C PipelineCommand] struct {
	// Numbers also numbers the unordered commands that precede the pipeline. There must be none after the first Add.
	Numbers Numbers
	// HasLargeResults keeps the window small. See [apply.KeyStatus.HasLargeResults].
	HasLargeResults bool
	// queue has the commands that [Pipeline.Pop] has yet to return, the oldest first.
	queue []C
	// next is the position in queue at which Next resumes.
	next int
	// first is the number of the first command, which has no predecessor. It is 0 until there is one.
	first    uint64
	inFlight int
	stalled  bool
	// failure is the error for the commands that come after the final failure. It is nil until then.
	failure error
}

// PipelineCommand is a pointer to a type that embeds [Piped].
type PipelineCommand interface {
	comparable
	piped() *Piped
}

// Piped is the state of a command in a [Pipeline].
type Piped struct {
	// Outcome and Cause are set when the command has ended. Cause is nil if the pipeline has got the outcome from the command's own attempt.
	Outcome raft.Outcome
	Cause   error

	number     uint64
	tries      Attempts
	isInFlight bool
	hasEnded   bool
}

func (c *Piped) piped() *Piped { return c }

// HasEnded reports whether the command's outcome is final.
func (c *Piped) HasEnded() bool { return c.hasEnded }

// Len returns the number of commands that Pop has yet to return.
func (p *Pipeline[C]) Len() int { return len(p.queue) }

// HasBegun reports whether a command was added.
func (p *Pipeline[C]) HasBegun() bool { return p.first != 0 }

// HasFailed reports whether the pipeline has ended for good.
func (p *Pipeline[C]) HasFailed() bool { return p.failure != nil }

// Stall makes the oldest command go alone.
func (p *Pipeline[C]) Stall() { p.stalled = true }

// Add appends a command, or returns false if the window is full. After a final failure, the command ends at once.
func (p *Pipeline[C]) Add(command C) bool {
	window := p.window()
	if len(p.queue) >= window {
		return false
	}
	c := command.piped()
	if p.failure != nil {
		*c = Piped{Outcome: raft.NotAppended, Cause: p.failure, hasEnded: true}
	} else if number, _, ok := p.Numbers.nextWithin(window); ok {
		*c = Piped{number: number, tries: Attempts{All: true}}
	} else {
		return false
	}
	if p.first == 0 {
		p.first = c.number
	}
	p.queue = append(p.queue, command)
	return true
}

// window returns how many commands the pipeline may have. It widens once the first commands have shown that the results are small.
func (p *Pipeline[C]) window() int {
	if p.HasFailed() {
		return 2 * apply.PipelineWindow // so that a caller whose context has ended need not wait for a callback
	}
	if p.HasBegun() && p.Numbers.answered >= p.first+apply.SessionWindow && !p.HasLargeResults {
		return apply.PipelineWindow
	}
	return apply.SessionWindow
}

// AddEnded appends a command that was not sent through the pipeline, so that Pop returns it in its place.
func (p *Pipeline[C]) AddEnded(command C, o raft.Outcome) {
	*command.piped() = Piped{Outcome: o, hasEnded: true}
	p.queue = append(p.queue, command)
}

// Header returns the part of an entry that precedes the command.
func (p *Pipeline[C]) Header(id raft.SessionID, command C) message.Session {
	number := command.piped().number
	return message.Session{Op: message.SessionCommand, ID: id, Number: number, Answered: p.Numbers.answered, InOrder: number != p.first}
}

// Next returns the next command to propose, if any. The caller must propose the commands in that order, and call [Pipeline.Tried] for each.
func (p *Pipeline[C]) Next() (command C, ok bool) {
	for !p.stalled && p.next < len(p.queue) {
		next := p.queue[p.next]
		p.next++
		if c := next.piped(); !c.hasEnded {
			p.begin(c)
			return next, true
		}
	}
	return command, false
}

func (p *Pipeline[C]) begin(c *Piped) {
	c.isInFlight = true
	p.inFlight++
}

// Tried records the end of an attempt. A command that was applied has the outcome [raft.Committed], even without an error. The
// command must not have ended.
func (p *Pipeline[C]) Tried(command C, o raft.Outcome, cause error) {
	c := command.piped()
	c.isInFlight = false
	p.inFlight--
	if o == raft.Committed {
		c.Outcome, c.hasEnded = o, true
		p.Numbers.Answered(c.number)
		return
	}
	// Only the retry decides whether a failure is final.
	c.tries.Failed(o, cause)
	p.stalled = true
}

// Oldest returns the oldest command that has not ended, if any.
func (p *Pipeline[C]) Oldest() (command C, ok bool) {
	for _, c := range p.queue {
		if !c.piped().hasEnded {
			return c, true
		}
	}
	return command, false
}

// CanRetry reports whether [Pipeline.Retry] would return a command.
func (p *Pipeline[C]) CanRetry() bool {
	if !p.stalled || p.inFlight > 0 {
		return false
	}
	_, ok := p.Oldest()
	return ok
}

// Retry returns the command that must now go alone, if any, and its earlier attempts. The caller retries it until its outcome
// is final, and then calls [Pipeline.Retried].
func (p *Pipeline[C]) Retry() (command C, tries Attempts, ok bool) {
	if !p.CanRetry() {
		return command, tries, false
	}
	command, _ = p.Oldest()
	p.begin(command.piped())
	return command, command.piped().tries, true
}

// Retried records the combined outcome of all attempts of a command. The command must not have ended.
func (p *Pipeline[C]) Retried(command C, o raft.Outcome, cause error) {
	p.Tried(command, o, cause)
	if o == raft.Committed {
		p.stalled, p.next = false, 0
		return
	}
	c := command.piped()
	c.Outcome, c.hasEnded = o, true
	p.Fail(command, cause)
}

// Fail ends the pipeline, and all commands that have not ended, because of the given command. That command need not be in the pipeline.
func (p *Pipeline[C]) Fail(culprit C, cause error) {
	if p.failure != nil {
		return
	}
	p.failure = fmt.Errorf("the session sends nothing more, so go on in another one: %w", cause)
	// The group will never apply a command behind one that it has certainly not applied.
	isBehindGap := false
	for _, command := range p.queue {
		c := command.piped()
		if !c.hasEnded {
			c.Outcome, c.Cause, c.hasEnded = raft.NotAppended, p.failure, true
			if !isBehindGap && (c.isInFlight || c.tries.maybe) {
				c.Outcome = raft.Unknown
			}
			if command == culprit {
				c.Cause = cause
			}
		}
		isBehindGap = isBehindGap || c.Outcome == raft.NotAppended
	}
}

// CanPop reports whether [Pipeline.Pop] would return a command.
func (p *Pipeline[C]) CanPop() bool { return len(p.queue) > 0 && p.queue[0].piped().hasEnded }

// Pop removes and returns the oldest command, if that has ended.
func (p *Pipeline[C]) Pop() (command C, ok bool) {
	if !p.CanPop() {
		return command, false
	}
	command, p.queue[0] = p.queue[0], command
	p.queue, p.next = p.queue[1:], max(p.next-1, 0)
	return command, true
}

// Peek returns the command at position i of the queue, where 0 is the oldest. It returns nil if the queue is shorter.
func (p *Pipeline[C]) Peek(i int) (command C) {
	if i < len(p.queue) {
		return p.queue[i]
	}
	return command
}
