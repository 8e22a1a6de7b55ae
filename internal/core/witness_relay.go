package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A witness relays committed entries to the full (non-witness) voters that the leader can't reach. It also works out by
// itself which entries it may discard. Otherwise one broken link could fill the witness's log, which stops all writes.
// And entries kept during one voter's outage would still take up space during another voter's outage.
//
// The leader is not involved, so it may run an earlier release. Relaying does not affect commits, votes, reads or
// leases, because a Relay message has only committed entries, and does not count as contact with a leader. The message
// does carry the witness's term, which is at least the term in which the entries were committed. So every leader that
// the voter can follow afterwards has those entries (§5.4).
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

	// lacked is the last entry that this full voter received only after the group had committed it. The voter reports
	// it to the witness, as proof that the entry now has one more copy than its commit needed.
	lacked raft.Index
}

// stall tracks a period in which the witness can't compact committed entries, because the leader has stopped advancing
// the first index that the witness must keep.
type stall struct {
	// keepFrom is the value that Heartbeat.KeepFrom must exceed to show that the leader's replication works again. The
	// witness raises it past the entries that it relays itself, because those can advance Heartbeat.KeepFrom too.
	keepFrom raft.Index
	// pollAt is when the witness next asks the full voters what they have stored.
	pollAt time.Duration
	// recent is the commit index at the time when the witness last polled the voters. Before the first poll, it is the
	// commit index at which compaction stopped advancing.
	recent raft.Index
	// overdue is the commit index as of at least one election timeout ago. A voter that is still behind it is evidently
	// not getting entries from the leader. It is 0 until the witness first polls the voters, and nothing is relayed
	// until then.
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
	// storedAtPoll is the last index that the voter had confirmed when the witness last polled it.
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

// record stores the voter's reply, removes the acknowledged batches from v.inflight, and grows the send window.
func (v *relayed) record(b *message.RelayReply, maxWindow int) {
	before := len(v.inflight)
	v.inflight = slices.DeleteFunc(v.inflight, func(batch span) bool { return batch.last <= b.Stored })
	v.RelayReply, v.window = *b, min(max(v.window, 1)+before-len(v.inflight), maxWindow)
}

// The following functions run on the witness, which sends the relayed entries.

// relays reports whether this member is a witness that may pass committed entries on to other voters. It may do so only
// while it follows a leader, so that its messages carry that leader's term and can't depose it.
func (c *Core) relays() bool {
	return c.o.Witness && c.revision() >= envelope.Revision4 && c.follows() && c.knowsConfiguration() &&
		c.configuration().IsVoter(c.o.ID)
}

// watchStall runs for each heartbeat that a witness receives. keepFrom is the first entry that the leader wants the
// witness to keep. If keepFrom stops advancing, a voter may be cut off from the leader, so the witness asks the full
// voters for their progress once per election timeout.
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

// pollFullVoters asks each full voter how much of the log it has stored. If a voter has made no progress since the last
// poll, the witness assumes that the entries sent to it were lost, and resumes from the voter's next reply.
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

// awaitsRelay reports whether the witness should send a voter more entries now. It returns false if the voter needs a
// snapshot from a leader instead, because its missing entries are compacted or predate a change of the group's
// identity.
func (c *Core) awaitsRelay(v *relayed) bool {
	overdue, sent := c.relay.stall.overdue, v.sent()
	unserved := v.Stored < overdue || v.Stored == v.Lacked
	return overdue != 0 && unserved && v.hasRoom(c.o.Replication.WindowBytes) && c.relays() &&
		c.understands(v.id, envelope.Revision4) && sent < c.box.Commit() &&
		sent >= max(c.tail.First()-1, c.earlierLifeEnd())
}

// relayEntries sends committed entries from this witness to the voters that don't get them from the leader. It starts
// after each voter's commit index, up to which the logs are sure to match.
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

// relayBatch sends entries from this witness to a voter, if they are committed and are the next ones that the voter
// needs. That may have changed while the entries were read from disk.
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

// onRelayReply records how much of the log a full voter has stored, and discards the entries that the witness therefore
// no longer needs to keep.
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

// otherDiskMayVote reports whether the voter could still vote from a data directory other than the one identified by
// incarnation, such as a lost disk that returns. It returns false if the committed configuration records no directory
// for the voter, because any directory must then catch up before it votes.
func (c *Core) otherDiskMayVote(id raft.PeerID, incarnation uint64) bool {
	conf := c.configuration()
	return !conf.Counts(id, incarnation) && (conf.Incarnation(id) != 0 || conf.Index > c.box.Commit())
}

// noteCaughtUp is called when a full voter has stored entry i, which was committed without that voter. The new copy can
// replace the witness's in the majority, so the witness discards the log up to i.
//
// This requires that the member was already a voter at index i, with the same data directory. It does not hold in a
// joint configuration, where the new voters alone may have committed the entry.
func (c *Core) noteCaughtUp(id raft.PeerID, incarnation uint64, i raft.Index) {
	then := c.tail.ConfigurationAt(i)
	lost := c.baseLost && c.lacksState() && then.Index < c.tail.First()
	if i <= c.box.Commit() && !lost && !then.Joint() && then.IsVoter(id) && then.Counts(id, incarnation) &&
		c.configuration().Counts(id, incarnation) {
		c.raiseDroppable(i)
	}
}

// noteRejection handles a rejected AppendEntries, whose hint is the last index at which the follower may match. If this
// leader is a witness, it records whether the follower lacks entries that were committed before the election. The
// witness may discard those entries once the follower has stored them.
func (c *Core) noteRejection(p *follower, hint raft.Index) {
	if i := c.relay.committedAtElection; hint < i {
		p.lacked = i
	}
}

// dropForCaughtUpFollowers runs while a witness leads. It discards the entries that the witness kept for a lagging
// voter, once that voter has stored them.
func (c *Core) dropForCaughtUpFollowers() {
	for _, p := range c.peers() {
		if p.lacked > c.droppable && p.Match >= p.lacked && c.voteStatus(p.ID) == counts {
			c.noteCaughtUp(p.ID, p.Incarnation, p.lacked)
		}
	}
}

// The following functions run on a full voter, which receives the relayed entries.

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
		// Ignore a sender from a different bootstrap of the group. Its entries may differ from this log's even where
		// terms and indexes are equal.
		return
	case c.contradicts(c.leader, batch):
		c.dropMessage(m.From, "it passes on entries that contradict committed ones")
		return
	}
	// Leaders and candidates ignore relayed entries. A leader already has all committed entries, and a candidate must
	// not change the log that its vote requests describe.
	if c.continuesLog(b) && c.role != Leader && c.role != Candidate {
		c.acceptRelayed(b)
	}
	c.sendWhenDurable(m.From, &message.RelayReply{Stored: c.box.Commit(), Lacked: c.relay.lacked})
}

// continuesLog reports whether the entries that a witness has relayed connect to this member's log. Matching b.Prev is
// not enough if the log has only the initial peer list, because that entry has the same term and index in every group.
// In that case the checksums of the initial peers (Origin) must match too.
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

// noteLacked records that the entries after lastBefore, up to i, were committed before this member received them. The
// witness uses that fact to discard them. A member that has lost acknowledged entries records nothing, because it may
// have helped to commit these entries before the loss.
func (c *Core) noteLacked(lastBefore, i raft.Index) {
	if i > lastBefore && !c.o.Witness && !c.rolledBack && c.hasVotingWitness() {
		c.relay.lacked = i
	}
}

// acceptRelayed appends and commits the entries that a witness has sent. The caller has checked that b.Prev is in the
// log.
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
		// Stop campaigning, because a configuration among the new entries does not allow this member to lead.
		c.setRole(Follower, "", nil)
	}
}
