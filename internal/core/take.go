package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// Take fills o with what must be done, and reports whether there is anything. Call it until there
// is nothing: one output has only one series of entries to apply.
func (c *Core) Take(o *Output) bool {
	wasTransferring := c.transferring()
	c.flush()
	resumes := wasTransferring && !c.transferring() // the next Take does what has waited for that
	if c.tail.TakeWrite(&c.out.Write) {
		c.out.Write.Group = c.o.Group
		c.writes = append(c.writes, inflightWrite{c.out.Write.Seq, c.now, c.room.takeGathered()})
	}
	c.dispatchCommitted()
	c.out.Committed = c.box.Commit()
	readableChanged := c.extendOutput()
	c.out.Situation = c.situation()
	c.out.SituationChanged = c.out.Situation != c.lastSituation
	c.lastSituation = c.out.Situation
	*o, c.out = c.out, reuse(*o)
	return o.Write.Seq != 0 || len(o.Messages) > 0 || len(o.Apply) > 0 || len(o.Fetches) > 0 ||
		len(o.Placed) > 0 || len(o.Reads) > 0 || len(o.Changes) > 0 || len(o.Transfers) > 0 ||
		o.SituationChanged || readableChanged || o.OutcomeUnknown != 0 || o.Install != nil ||
		o.Restore != nil || o.Save || o.MakeRoom || resumes
}

// reuse empties an output that was carried out, so that its slices can be used again.
func reuse(o Output) Output {
	clear(o.Messages)
	clear(o.Placed)
	clear(o.Reads)
	clear(o.Changes)
	clear(o.Transfers)
	return Output{
		Messages: o.Messages[:0], Fetches: o.Fetches[:0], Placed: o.Placed[:0], Reads: o.Reads[:0],
		Changes: o.Changes[:0], Transfers: o.Transfers[:0],
	}
}

// flush sends what has gathered since the last Take, each peer's entries in as few messages as
// possible.
func (c *Core) flush() {
	c.beforeEntriesLeave()
	for _, p := range c.peers() {
		c.answerHello(p)
		c.replicate(p)
	}
	c.afterEntriesLeave()
	c.tail.Release(c.dispatched)
	c.checkInvariants()
}

// dispatchCommitted hands out committed entries for applying, up to MaxApplyBytes at a time.
//
// It waits until the term in which they are known to be committed is durable. Otherwise a snapshot
// of them could be on disk before that term is. After a crash this member would be back in an
// earlier term, and might follow a leader of that term which lacks them.
func (c *Core) dispatchCommitted() {
	commit := c.box.Commit()
	if c.o.DurableState {
		commit = min(commit, c.tail.Durable())
	}
	if !c.termDurable() || c.lacksState() || c.dispatched >= commit ||
		c.applyingBytes >= c.o.MaxApplyBytes || len(c.out.Apply) > 0 || c.out.Restore != nil {
		return
	}
	entries := c.tail.Entries(c.dispatched+1, commit, c.o.MaxApplyBytes-c.applyingBytes)
	if entries == nil {
		// In parts, so that the next one is read while the state machine has this one.
		c.fetch("", c.dispatched+1, commit, min(c.o.MaxApplyBytes-c.applyingBytes, c.o.MaxApplyBytes/8))
		return
	}
	c.dispatch(entries)
}

// dispatch hands out entries for applying.
func (c *Core) dispatch(entries []raft.Entry) {
	invariant.Check(entries[0].Index == c.dispatched+1, "entries are applied in order, without gaps",
		uint64(entries[0].Index), uint64(c.dispatched))
	last := entries[len(entries)-1].Index
	invariant.Check(last <= c.box.Commit(), "only committed entries are applied",
		uint64(last), uint64(c.box.Commit()))
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	c.noteDispatched(last, bytes)
	c.out.Apply = entries
}

// noteDispatched notes that the state machine has work up to the given index.
func (c *Core) noteDispatched(last raft.Index, bytes int) {
	if c.applied == c.dispatched {
		c.appliedAt = c.now
	}
	c.dispatched = last
	c.applyingBytes += bytes
	c.applying = append(c.applying, span{last, bytes})
}

// fetch asks for entries that are on disk only, unless a fetch for that peer is not answered yet.
func (c *Core) fetch(peer raft.PeerID, lo, hi raft.Index, maxBytes int) {
	if slices.Contains(c.fetching, peer) {
		return
	}
	hi = min(hi, c.tail.FirstInMemory()-1)
	invariant.Check(lo >= c.tail.First() && lo <= hi && hi <= c.tail.Durable(),
		"entries that are fetched are durable", uint64(lo), uint64(hi), uint64(c.tail.Durable()))
	c.fetching = append(c.fetching, peer)
	c.out.Fetches = append(c.out.Fetches, Fetch{Peer: peer, Lo: lo, Hi: hi, MaxBytes: maxBytes})
}

func (c *Core) send(to raft.PeerID, body raft.Body) {
	c.sendTerm(to, c.term(), body)
}

func (c *Core) sendTerm(to raft.PeerID, term raft.Term, body raft.Body) {
	invariant.Check(to != c.o.ID && to != "", "messages go to other members")
	if c.addIncarnation(body) && !c.incarnationDurable() {
		return // the other side asks again
	}
	c.emit(raft.Message{
		Cluster: c.o.Cluster, Group: c.o.Group, From: c.o.ID, To: to, Term: term, Body: body,
	})
}
