package member

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Command is a command whose caller waits for the outcome. It gets one: Applied from the applier,
// or Refused.
type Command interface {
	comparable
	apply.Waiter
	// Refused reports that there will be no result, and what is known about the command.
	Refused(o raft.Outcome, cause error)
}

// Commands holds the commands that were proposed on this member and have no outcome yet. A command
// is unplaced until the core reports its place in the log, which for a forwarded command takes a
// reply of the leader. Then it is placed, and waits until the entry at its index is applied. It is
// committed if that entry has its term, too (§5.4.3, State Machine Safety).
type Commands[C Command] struct {
	unplaced queue[C]
	placed   places[C]
	// dispatched is the last index that the applier was given.
	dispatched raft.Index
}

// StartAt sets the index that the state machine starts with.
func (c *Commands[C]) StartAt(i raft.Index) { c.dispatched = i }

// Propose adds a command. The returned id identifies it to the core.
func (c *Commands[C]) Propose(one C) (id uint64) { return c.unplaced.add(one) }

// Unplaced returns the unplaced command with that id.
func (c *Commands[C]) Unplaced(id uint64) C { return c.unplaced.get(id) }

// OnOutput handles what an output of the core says about commands. It adds to w the entries to
// apply, with their waiters.
func (c *Commands[C]) OnOutput(o *core.Output, w *apply.Work) {
	for i := range o.Placed {
		c.onPlaced(&o.Placed[i], w)
	}
	if o.OutcomeUnknown != 0 { // the core will not learn it either, see [core.Output]
		for _, one := range c.placed.lose(o.OutcomeUnknown, o.Committed) {
			one.Refused(raft.Unknown, raft.ErrLeadershipLost)
		}
	}
	w.Entries = o.Apply
	for i := range o.Apply {
		w.Waiters = append(w.Waiters, c.waiterOf(o.Apply[i].ID()))
		c.dispatched = o.Apply[i].Index
	}
	if o.Restore != nil {
		c.onInstalled(o.Restore.Last)
	}
	w.Keep = c.unplaced.len() > 0 // their entries may be applied before they are placed
}

func (c *Commands[C]) onPlaced(p *core.Placed, w *apply.Work) {
	one := c.unplaced.remove(p.ID)
	switch {
	case p.Err != nil && p.Unknown:
		one.Refused(raft.Unknown, p.Err)
	case p.Err != nil:
		one.Refused(raft.NotAppended, p.Err)
	case p.At.Index <= c.dispatched:
		w.Late = append(w.Late, apply.Late{At: p.At, Waiter: one})
	default:
		c.placed.add(p.At, one)
	}
}

// waiterOf returns the command that waits for the entry; nil: none does. A command that waits for
// another entry at the same index is refused: this entry is committed, so that one never will be.
func (c *Commands[C]) waiterOf(id raft.LogID) (found apply.Waiter) {
	for {
		at, one, ok := c.placed.next(id.Index)
		switch {
		case !ok:
			return found
		case at == id && found == nil:
			found = one
		default:
			one.Refused(raft.NotAppended, raft.ErrLeadershipLost)
		}
	}
}

// onInstalled handles an installed snapshot, which replaces all entries up to its last. It does not
// show which commands are among them, unless they are of the term of its last entry: then one
// leader wrote both, and it has all that this leader wrote before (§5.3, Log Matching).
func (c *Commands[C]) onInstalled(last raft.LogID) {
	for {
		at, one, ok := c.placed.next(last.Index)
		if !ok {
			break
		}
		covered := fmt.Errorf("%w: superseded by snapshot %v, which has no results", raft.ErrCompacted,
			last)
		switch {
		case at.Term == last.Term:
			one.Refused(raft.Committed, covered)
		case at.Term > last.Term: // terms never fall in a log
			one.Refused(raft.NotAppended, raft.ErrLeadershipLost)
		default:
			one.Refused(raft.Unknown, covered)
		}
	}
	c.dispatched = last.Index
}

// End refuses all commands, because the member stops.
func (c *Commands[C]) End(cause error) {
	for _, one := range append(c.placed.drain(), c.unplaced.drain()...) {
		one.Refused(raft.Unknown, cause)
	}
}
