package core

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// onAppendEntries takes entries from the leader (§5.3, Figure 2 "AppendEntries RPC").
func (c *Core) onAppendEntries(from raft.PeerID, b *message.AppendEntries) {
	if !c.wellFormed(b) {
		return
	}
	if c.contradicts(from, b) {
		c.refuse(from, contradiction)
		return
	}
	c.acceptLeader(from, true)
	c.appendCommit = max(c.appendCommit, b.Commit)
	if b.Prev.Index < c.tail.First()-1 {
		// Everything before the log's first entry is committed, so the leader has the same (§5.4).
		c.send(from, &message.AppendEntriesReply{
			Match: min(c.box.Commit(), c.durableInTerm()), Prev: b.Prev.Index,
		})
		return
	}
	if c.room.backlogged && b.Prev.Index > c.tail.Last().Index && len(b.Entries) > 0 {
		return // if they were rejected, the leader would send them again at once; a heartbeat tells it
	}
	if term, ok := c.tail.TermAt(b.Prev.Index); !ok || term != b.Prev.Term {
		hint := c.tail.NewestWithin(b.Prev.Index-1, b.Prev.Term)
		c.send(from, &message.AppendEntriesReply{
			Reject: true, Prev: b.Prev.Index, Hint: hint, Probe: b.Probe,
		})
		return
	}
	accepted, err := c.accept(b.Entries)
	if err != nil {
		return // a configuration that can't be decoded: neither appended nor acknowledged
	}
	proven := b.Prev.Index + raft.Index(accepted)
	c.verified = max(c.verified, proven)
	c.learnCommit(min(max(b.Commit, c.leaderCommit), proven))
	c.wasCurrent = c.wasCurrent || proven >= b.Commit && c.tail.Last().Term == c.term()
	reply := &message.AppendEntriesReply{Match: proven, Prev: b.Prev.Index}
	if proven <= c.durableInTerm() {
		c.send(from, reply)
	} else {
		c.sendWhenDurable(from, reply)
	}
}

// wellFormed reports whether a leader of this term can have sent such entries: no gaps, and terms
// that never fall and are not later than this one.
func (c *Core) wellFormed(b *message.AppendEntries) bool {
	prev := b.Prev
	if prev.Index == 0 && prev.Term != 0 {
		return false
	}
	for i := range b.Entries {
		e := &b.Entries[i]
		if e.Index != prev.Index+1 || e.Term < prev.Term || e.Term > c.term() {
			return false
		}
		prev = e.ID()
	}
	return prev.Term <= c.term()
}

// contradiction is why a member refuses a leader that contradicts it.
const contradiction = "it claims to lead, but contradicts committed entries"

// contradicts reports whether the entries disagree with what the leader of this term must have:
// everything that is committed (§5.4), and every entry that it has sent before. Then the sender is
// not the leader, or its log is damaged. To follow it could lose acknowledged entries.
func (c *Core) contradicts(from raft.PeerID, b *message.AppendEntries) bool {
	certain := c.box.Commit()
	if c.leader == from {
		certain = max(certain, c.verified)
	}
	disagrees := func(id raft.LogID) bool {
		term, ok := c.tail.TermAt(id.Index)
		return ok && term != id.Term && id.Index <= certain
	}
	if disagrees(b.Prev) {
		return true
	}
	for i := range b.Entries {
		if b.Entries[i].Index > certain {
			break
		}
		if disagrees(b.Entries[i].ID()) {
			return true
		}
	}
	return false
}

// accept makes the log agree with entries that follow one on which both logs agree. Entries that
// the log has already stay: the message may be an old one, and what follows them may be
// acknowledged (§5.3). It returns how many of the entries the log has now. These are not all if the
// disk is full.
func (c *Core) accept(entries []raft.Entry) (n int, err error) {
	all := len(entries)
	for len(entries) > 0 {
		e := &entries[0]
		term, ok := c.tail.TermAt(e.Index)
		if !ok {
			break
		}
		if term != e.Term {
			invariant.Check(e.Index > c.box.Commit(), "no committed entry is ever removed",
				uint64(e.Index), uint64(c.box.Commit()))
			invariant.Check(e.Index > c.verified, "no entry of this term's leader is removed",
				uint64(e.Index), uint64(c.verified))
			c.tail.Truncate(e.Index)
			break
		}
		entries = entries[1:]
	}
	fit := c.fitting(entries)
	if len(fit) < len(entries) {
		c.room.wanted = int64(entries[len(fit)].FrameBytes())
	}
	c.room.countAppended(fit)
	return all - len(entries) + len(fit), c.tail.Append(fit...)
}

// learnCommit raises a follower's commit index to one that the leader has sent. The caller vouches
// that the log up to i is the leader's.
func (c *Core) learnCommit(i raft.Index) {
	invariant.Check(i <= c.verified, "a follower commits only what it has verified",
		uint64(i), uint64(c.verified))
	c.box.Learn(i)
	if i := c.installing.Meta.Last.Index; c.installing.From != "" && i <= c.box.Commit() &&
		!c.suppliesState(i) {
		c.abortInstall() // the log was faster
	}
}

// appendEntries adds entries of the current term to the leader's log.
func (c *Core) appendEntries(kind raft.EntryKind, data [][]byte) {
	invariant.Check(c.role == Leader, "only a leader appends entries of its own", uint64(c.role))
	size := 0
	for _, d := range data {
		size += raft.FrameHead + len(d)
	}
	if c.box.Commit() == c.tail.Last().Index {
		c.leading.waitingSince = c.now
	}
	slab := make([]byte, 0, size) // one allocation for all frames
	at := c.entryTime()
	for _, d := range data {
		e := raft.Entry{
			Term: c.term(), Index: c.tail.Last().Index + 1, Kind: kind, Time: at, Data: d,
		}
		slab = e.Encode(slab)
		err := c.tail.Append(e)
		invariant.Check(err == nil, "a leader's own entries are well formed")
		c.room.countAppended([]raft.Entry{e})
	}
	invariant.Check(len(slab) <= size, "the slab was sized for the entries",
		uint64(len(slab)), uint64(size))
}
