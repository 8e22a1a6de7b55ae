package member

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Command is a command whose caller waits for the outcome. Exactly one of Applied and Refused is called.
type Command interface {
	comparable
	apply.Waiter
	// Refused reports that the command will get no result. The outcome says whether the command was committed, was not
	// appended, or has an unknown fate.
	Refused(o raft.Outcome, cause error)
}

// Commands tracks the commands proposed on this member until their outcome is known. A command first waits for the
// leader to assign its index and term, and then for that index to be applied. It is committed if the applied entry has
// the same term (§5.4.3, State Machine Safety).
type Commands[C Command] struct {
	unplaced queue[C]
	placed   places[C]
	// dispatched is the last index that was passed to the applier.
	dispatched raft.Index
}

// StartAt sets the index that the state machine has already applied at startup.
func (c *Commands[C]) StartAt(i raft.Index) { c.dispatched = i }

// Propose adds a command. The returned id identifies it to the core.
func (c *Commands[C]) Propose(one C) (id uint64) { return c.unplaced.add(one) }

// Unplaced looks up a command that is still waiting to learn its log index.
func (c *Commands[C]) Unplaced(id uint64) C { return c.unplaced.get(id) }

// OnOutput updates the pending commands from an output of the core. It adds the entries to apply, and their waiters, to
// w.
func (c *Commands[C]) OnOutput(o *core.Output, w *apply.Work) {
	for i := range o.Placed {
		c.onPlaced(&o.Placed[i], w)
	}
	// This member may never learn the outcome of uncommitted commands with term <= o.OutcomeUnknown, so fail them.
	if o.OutcomeUnknown != 0 {
		for _, one := range c.placed.removeUncommitted(o.OutcomeUnknown, o.Committed) {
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
	// A forwarded command may be applied before the leader's reply reveals its log index. So cache results while any
	// command's index is unknown.
	w.Keep = c.unplaced.len() > 0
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

// waiterOf removes and returns the command that waits for the given committed entry, or nil. Other commands at that
// index were overwritten, so it fails them.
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

// onInstalled fails the pending commands that an installed snapshot covers, because a snapshot has no results. Commands
// from the snapshot's last term are reported as committed (§5.3, Log Matching), and older ones as having an unknown
// outcome.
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
		// The command was not committed. Its term is later than that of the snapshot's last entry, and terms never
		// decrease along a log.
		case at.Term > last.Term:
			one.Refused(raft.NotAppended, raft.ErrLeadershipLost)
		default:
			one.Refused(raft.Unknown, covered)
		}
	}
	c.dispatched = last.Index
}

// End fails all pending commands when the member stops.
func (c *Commands[C]) End(cause error) {
	for _, one := range append(c.placed.drain(), c.unplaced.drain()...) {
		one.Refused(raft.Unknown, cause)
	}
}
