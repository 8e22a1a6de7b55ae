package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A witness relays committed entries to the full voters that its leader can't reach, and finds out by itself which
// entries it may discard. Without this, one cut link between two sites would fill the witness and stop all writes, and
// the entries that the witness kept during one voter's outage would still use up its limit during another voter's
// outage.
//
// The leader takes no part, so it may run an earlier release. Relaying changes no commit, vote, read or lease: a Relay
// has only entries that are committed already, and the voter does not take it as a sign of a leader. A Relay does carry
// the witness's term, which is at least the term in which its entries were committed. So every leader that the voter
// can follow from then on has those entries (§5.4).
//
// Normally the leader tells the witness which entries it may discard (see witness.go). The witness may also discard an
// entry on either of two proofs:
//
//   - A full voter of every majority reports that it has stored the entry.
//   - One full voter lacked the entry when it was already committed, and has stored it since. The majority that
//     committed the entry did not include that voter, so now the full voters that have stored the entry are a majority
//     without the witness. This proof needs no reply from the other voters, which may be down.
//
// A voter that has lost its disk is sent entries like any other, if its log connects to the witness's. But its replies
// prove nothing while the configuration lists the lost disk, because that disk could return and vote.

// relay is the state that a member keeps for relaying entries. It is not stored on disk: after a restart, the witness
// polls the voters again.
type relay struct {
	stall stall
	// voters has a record for each full voter that has answered this witness.
	voters []relayed
	// committedAtElection is the commit index that this witness had when it last became the leader.
	committedAtElection raft.Index

	// lacked is used on a full voter. It is the last entry that was already committed when it was added to the log.
	lacked raft.Index
}

// stall is a period in which the witness keeps committed entries, and the leader allows it to discard no more.
type stall struct {
	// The stall ends when the leader announces an index above keepFrom. Relaying raises keepFrom, because a leader whose
	// heartbeats still reach the voter sees the relayed entries as progress.
	keepFrom raft.Index
	// pollAt is when the witness next asks the full voters what they have stored.
	pollAt time.Duration
	// recent is the commit index at the last poll or, before the first poll, at the start of the stall.
	recent raft.Index
	// overdue is a commit index that is at least an election timeout old, so a voter that lacks it is not being served
	// by the leader. It is 0 until the first poll, and the witness relays nothing before then.
	overdue raft.Index
}

// relayed is a witness's record of one full voter.
type relayed struct {
	id raft.PeerID
	// RelayReply is the voter's latest reply. Each reply replaces the last, because the voter may have lost its disk.
	message.RelayReply
	// inflight has the batches that the voter has not confirmed, oldest first.
	inflight []span
	// window is how many batches may be in flight. It is 0 from a suspected loss until the voter's next reply. It then
	// grows with each confirmed batch, so that a slow link is not flooded with repeated batches.
	window int
	// storedAtPoll is the value of Stored when the last poll was sent.
	storedAtPoll raft.Index
}

// sent returns the last entry that the voter has stored, or that is in flight to the voter.
func (v *relayed) sent() raft.Index {
	if n := len(v.inflight); n > 0 {
		return v.inflight[n-1].last
	}
	return v.Stored
}

// hasRoom reports whether flow control allows another batch.
func (v *relayed) hasRoom(maxBytes int) bool {
	bytes := 0
	for _, batch := range v.inflight {
		bytes += batch.bytes
	}
	return len(v.inflight) < v.window && bytes < maxBytes
}

// record stores a reply, and releases the batches that the reply confirms.
func (v *relayed) record(b *message.RelayReply, maxWindow int) {
	before := len(v.inflight)
	v.inflight = slices.DeleteFunc(v.inflight, func(batch span) bool { return batch.last <= b.Stored })
	v.RelayReply, v.window = *b, min(max(v.window, 1)+before-len(v.inflight), maxWindow)
}

// The witness's side.

// relays reports whether this member is a witness that may send a Relay. The witness must be following a leader. Its
// Relay then carries that leader's term, and so can't depose a current leader.
func (c *Core) relays() bool {
	return c.o.Witness && c.revision() >= envelope.Revision4 && c.follows() && c.knowsConfiguration() &&
		c.configuration().IsVoter(c.o.ID)
}

// watchStall is called for each heartbeat that a witness receives. keepFrom is the first entry that the leader wants
// the witness to keep. While keepFrom does not advance, the witness polls the full voters once per election timeout.
func (c *Core) watchStall(keepFrom raft.Index) {
	s, commit := &c.relay.stall, c.box.Commit()
	switch {
	case !c.relays() || keepFrom > commit:
		*s = stall{}
	case keepFrom > s.keepFrom:
		*s = stall{keepFrom: keepFrom, pollAt: c.now + c.o.ElectionTimeout, recent: commit}
	case c.now >= s.pollAt:
		s.pollAt, s.overdue, s.recent = c.now+c.o.ElectionTimeout, s.recent, commit
		c.pollFullVoters()
	}
}

// pollFullVoters asks each full voter what it has stored. If a voter has confirmed nothing since the last poll, its
// batches in flight count as lost, and its next reply shows where to resume.
func (c *Core) pollFullVoters() {
	conf, r := c.configuration(), &c.relay
	r.voters = slices.DeleteFunc(r.voters, func(v relayed) bool { return !conf.IsVoter(v.id) })
	for i := range r.voters {
		v := &r.voters[i]
		if v.Stored <= v.storedAtPoll {
			v.inflight, v.window = nil, 0
		}
		v.storedAtPoll = v.Stored
	}
	c.eachVoter(func(id raft.PeerID) {
		switch {
		case c.understands(id, envelope.Revision4):
			c.sendRelay(id, c.tail.First()-1, nil)
		case c.peerRevision(id) == nil:
			// This voter's protocol revision is unknown, because followers don't normally exchange messages. Send an
			// AskMembers, which every release answers. The answer reveals the revision.
			addr, _ := c.Address(c.o.ID)
			c.send(id, &message.AskMembers{Addr: addr})
		}
	})
}

func (c *Core) sendRelay(to raft.PeerID, prev raft.Index, entries []raft.Entry) {
	term, _ := c.tail.TermAt(prev)
	c.send(to, &message.Relay{Prev: raft.LogID{Term: term, Index: prev}, Entries: entries})
}

// relayedVoter returns the witness's record of a full voter, or nil.
func (c *Core) relayedVoter(id raft.PeerID) *relayed {
	if at := slices.IndexFunc(c.relay.voters, func(v relayed) bool { return v.id == id }); at >= 0 {
		return &c.relay.voters[at]
	}
	return nil
}

// awaitsRelay reports whether the witness should send a voter its next batch now. A voter needs a leader's snapshot
// instead if it is behind the witness's first entry, or would have to replay entries with an earlier life ID.
func (c *Core) awaitsRelay(v *relayed) bool {
	overdue, sent := c.relay.stall.overdue, v.sent()
	unserved := v.Stored < overdue || v.Stored == v.Lacked
	return overdue != 0 && unserved && v.hasRoom(c.o.Replication.WindowBytes) && c.relays() &&
		c.understands(v.id, envelope.Revision4) && sent < c.box.Commit() &&
		sent >= max(c.tail.First()-1, c.earlierLifeEnd())
}

// relayEntries sends the batches that are due. The first begins after the voter's commit index, where the logs match.
func (c *Core) relayEntries() {
	maxBytes := c.o.Replication.BatchBytes
	for i := range c.relay.voters {
		for v := &c.relay.voters[i]; c.awaitsRelay(v); {
			entries := c.tail.Entries(v.sent()+1, c.box.Commit(), maxBytes)
			if entries == nil {
				c.fetch(v.id, v.sent()+1, c.box.Commit(), maxBytes)
				break
			}
			c.relayBatch(v.id, entries)
		}
	}
}

// relayBatch sends entries to a voter, if they are committed and the voter is waiting for them. Entries that were read
// from the disk may be outdated by now.
func (c *Core) relayBatch(to raft.PeerID, entries []raft.Entry) {
	v, last := c.relayedVoter(to), entries[len(entries)-1].Index
	if v != nil && c.awaitsRelay(v) && entries[0].Index == v.sent()+1 && last <= c.box.Commit() {
		c.sendRelay(to, v.sent(), entries)
		bytes := 0
		for i := range entries {
			bytes += entries[i].FrameBytes()
		}
		v.inflight = append(v.inflight, span{last, bytes})
		c.relay.stall.keepFrom = max(c.relay.stall.keepFrom, last+1)
	}
}

// onRelayReply records what a full voter has stored, and discards the entries that this proves droppable.
func (c *Core) onRelayReply(from raft.PeerID, b *message.RelayReply) {
	conf := c.configuration()
	if !c.relays() || !conf.IsVoter(from) || b.Lacked > b.Stored {
		return
	}
	v := c.relayedVoter(from)
	if v == nil {
		c.relay.voters = append(c.relay.voters, relayed{id: from})
		v = c.relayedVoter(from)
	}
	v.record(b, c.o.Replication.WindowMessages)
	c.noteCaughtUp(from, b.Incarnation, b.Lacked)
	c.raiseDroppable(c.storedInEveryMajority(func(id raft.PeerID) raft.Index {
		if v := c.relayedVoter(id); v != nil && !c.otherDiskMayVote(id, v.Incarnation) {
			return v.Stored
		}
		return 0
	}))
}

// otherDiskMayVote reports whether the vote of a voter may belong to a data directory other than the given
// incarnation. If a committed configuration lists no directory for the voter, none can vote before it has caught up.
func (c *Core) otherDiskMayVote(id raft.PeerID, incarnation uint64) bool {
	conf := c.configuration()
	return !conf.Counts(id, incarnation) && (conf.Incarnation(id) != 0 || conf.Index > c.box.Commit())
}

// noteCaughtUp is called when a full voter has stored entry i, which it lacked when i was already committed. The
// witness may then discard i, provided that the same data directory was a voter when i was committed. An entry of a
// joint configuration proves nothing, because the new voters alone may have committed it.
func (c *Core) noteCaughtUp(id raft.PeerID, incarnation uint64, i raft.Index) {
	then := c.tail.ConfigurationAt(i)
	lost := c.baseLost && c.lacksState() && then.Index < c.tail.First()
	if i <= c.box.Commit() && !lost && !then.Joint() && then.IsVoter(id) && then.Counts(id, incarnation) &&
		c.configuration().Counts(id, incarnation) {
		c.raiseDroppable(i)
	}
}

// noteRejection is called when a follower rejects this leader's entries. The follower has none of the leader's entries
// after index hint. If it therefore lacks an entry that was committed before this witness was elected, noteRejection
// records that entry.
func (c *Core) noteRejection(p *follower, hint raft.Index) {
	if i := c.relay.committedAtElection; hint < i {
		p.lacked = i
	}
}

// dropForCaughtUpFollowers discards the entries that this witness, as the leader, has supplied to a full voter.
func (c *Core) dropForCaughtUpFollowers() {
	for _, p := range c.peers() {
		if p.lacked > c.droppable && p.Match >= p.lacked && c.voteStatus(p.ID) == counts {
			c.noteCaughtUp(p.ID, p.Incarnation, p.lacked)
		}
	}
}

// The full voter's side.

// onRelay stores the committed entries that a witness passes on, and reports how far the log is stored.
func (c *Core) onRelay(m *raft.Message, b *message.Relay) {
	batch := &message.AppendEntries{Prev: b.Prev, Entries: b.Entries}
	switch {
	case !c.knownVoter(m.From):
		c.dropMessage(m.From, "it passes on entries, but is not a voter of the group")
		return
	case c.o.Witness || !c.founded() && firstPeersOnly.Less(c.tail.Last()) || !c.wellFormed(batch):
		return
	case c.tentativeFrom() != 0 && m.Envelope.Life != c.life():
		// The sender has another life ID, so its entries may differ from this log's despite equal terms and indexes.
		return
	case c.contradicts(c.leader, batch):
		c.dropMessage(m.From, "it passes on entries that contradict committed ones")
		return
	}
	// A leader has all committed entries. A candidate's log must stay as its vote requests describe it.
	if c.continuesLog(b) && c.role != Leader && c.role != Candidate {
		c.acceptRelayed(b)
	}
	c.sendWhenDurable(m.From, &message.RelayReply{Stored: c.box.Commit(), Lacked: c.relay.lacked})
}

// continuesLog reports whether the entries of a Relay follow an entry of this log. The initial peer list has the same
// term and index in every group, so a member that has no later entry also compares the origin.
func (c *Core) continuesLog(b *message.Relay) bool {
	switch term, ok := c.tail.TermAt(b.Prev.Index); {
	case !ok || term != b.Prev.Term:
		return false
	case c.founded():
		return true
	case len(b.Entries) == 0 || b.Entries[0].Kind != raft.EntryConfiguration:
		return false
	}
	first, err := raft.DecodeConfiguration(b.Entries[0].Index, b.Entries[0].Data)
	return err == nil && first.Origin == c.configuration().Origin
}

// noteLacked is called when a leader has supplied the committed entries up to i, to a log that ended at lastBefore. A
// rolled-back member reports nothing, because it may have helped to commit those entries before it lost them.
func (c *Core) noteLacked(lastBefore, i raft.Index) {
	if i > lastBefore && !c.o.Witness && !c.rolledBack && c.hasVotingWitness() {
		c.relay.lacked = i
	}
}

// acceptRelayed appends and commits the entries of a Relay whose Prev is in the log.
func (c *Core) acceptRelayed(b *message.Relay) {
	firstNew := slices.IndexFunc(b.Entries, func(e raft.Entry) bool {
		term, ok := c.tail.TermAt(e.Index)
		return !ok || term != e.Term
	})
	accepted, err := c.accept(b.Entries)
	if err != nil {
		return
	}
	last := b.Prev.Index + raft.Index(accepted)
	if firstNew >= 0 && firstNew < accepted {
		c.relay.lacked = last
	}
	c.verified = max(c.verified, last)
	c.learnCommit(last)
	if c.role == PreCandidate && !c.electable() {
		c.setRole(Follower, "", nil) // a relayed configuration bars this member from leading
	}
}
