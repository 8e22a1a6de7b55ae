package checkers

import (
	"errors"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// proposals tracks the order in which a member was given commands.
type proposals struct {
	count uint64
	// logged is the member's last committed command, or nil.
	logged *Op
	// succession tells whether the member may still wait for an old leader.
	succession succession
}

// Proposed records the order and size of a command that a member proposes.
func (h *History) Proposed(o *Op) {
	o.Member.proposed += int64(raft.FrameHead + o.Bytes)
	o.Member.proposals.count++
	o.turn = o.Member.proposals.count
}

// loggedInOrder checks that a member's commands commit in the order in which it proposed them (invariant I60). It does
// not compare across a restart, or with a command that a forced recovery has discarded.
func (h *History) loggedInOrder(o *Op, i raft.Index) {
	p := &o.Member.proposals
	if last := p.logged; last != nil && last.Life == o.Life && last.Logged != 0 && last.Logged < i {
		h.Check(last.turn < o.turn, "I60 proposal order",
			"m%d proposed write %d before %d, and they are committed at %d and %d", o.Member.Index, o.Serial,
			last.Serial, i, last.Logged)
	}
	p.logged = o
}

// leavesNoHole checks that a leader with a state machine refuses no ordered command of its own for a transfer (invariant I60).
// Otherwise the commands behind the refused one would be committed without it.
func (h *History) leavesNoHole(s *step, o *Op, refusal error) {
	leads := s.before.Role == core.Leader && !s.changesLeader() && !s.before.LacksState && !s.after.LacksState
	h.Check(!leads || !o.Ordered || o.Forwarded || !errors.Is(refusal, raft.ErrTransferring), "I60 proposal order",
		"m%d refuses the ordered write %d because it transfers its leadership", s.m.Index, o.Serial)
}
