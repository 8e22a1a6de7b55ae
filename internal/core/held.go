package core

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// waitingProposals are the proposals that wait, in order: for the group's life to be committed, or
// for room. They take turns with forwarded batches, because either could fill all the room for
// ever.
type waitingProposals struct {
	proposals []Proposal
	bytes     int64
	overtaken bool // by a forwarded batch, so they are next
}

// readyProposals returns how many of the first proposals can be taken or refused now.
func (c *Core) readyProposals(ps []Proposal) int {
	if c.delaysCommands() {
		return 0
	}
	pending := c.pendingBytes
	for i := range ps {
		bytes := int64(raft.FrameHead + len(ps[i].Data))
		if ps[i].WaitForRoom && pending > 0 && (pending+bytes > c.o.MaxPendingBytes || c.batchIsNext()) {
			return i
		}
		pending += bytes
	}
	return len(ps)
}

// batchIsNext reports whether a forwarded batch waits for room, and gets it first.
func (c *Core) batchIsNext() bool {
	return c.leading != nil && !c.waiting.overtaken && c.leading.forwarded.Waiting(c.configuration())
}

// queueProposals keeps proposals behind those that wait already.
func (c *Core) queueProposals(ps []Proposal) {
	h := &c.waiting
	for _, p := range ps {
		bytes := int64(raft.FrameHead + len(p.Data))
		switch {
		case len(p.Data) > c.o.MaxCommandBytes:
			c.out.Placed = append(c.out.Placed, Placed{ID: p.ID, Err: raft.ErrTooLarge})
		case h.bytes+bytes > c.o.MaxPendingBytes:
			c.out.Placed = append(c.out.Placed, Placed{ID: p.ID, Err: raft.ErrBusy})
		default:
			p.Data = slices.Clone(p.Data)
			h.proposals, h.bytes = append(h.proposals, p), h.bytes+bytes
		}
	}
}

// releaseProposals proposes what need not wait any longer.
func (c *Core) releaseProposals() {
	for h := &c.waiting; len(h.proposals) > 0; {
		ps := h.proposals[:c.readyProposals(h.proposals)]
		if len(ps) == 0 {
			return
		}
		h.proposals = h.proposals[len(ps):]
		for i := range ps {
			h.bytes -= int64(raft.FrameHead + len(ps[i].Data))
		}
		c.takeProposals(ps)
		clear(ps)
		if h.overtaken {
			h.overtaken = false
			c.takeWaiting()
		}
	}
}
