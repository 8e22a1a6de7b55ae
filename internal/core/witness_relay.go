package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A witness relays committed entries to the full (non-witness) voters that the leader can't reach. A witness must keep
// the entries that a voter lacks, so one broken link could otherwise fill its log and stop all writes. The witness also
// discards entries without waiting for the leader, so that its log has space for the next outage.
//
// The leader is not involved, so it may run an earlier release. Relaying does not affect commits, votes, reads or
// leases, because a Relay message has only committed entries, and does not count as contact with a leader. The message
// does carry the witness's term, which is at least the term in which the entries were committed. So every leader that
// the voter can follow afterwards has those entries (§5.4).
//
// Normally the leader tells the witness which entries it may discard (see witness.go). The witness may also discard an
// entry on either of two proofs:
//
//   - Every possible majority includes a full voter that has confirmed storing the entry.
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

	// lacked is the last entry that was committed before this voter received it. This voter's copy is thus an extra
	// one, which lets the witness discard its copy.
	lacked raft.Index
}

// stall tracks a period in which the leader does not let the witness compact its log any further, which suggests that a
// voter is lagging.
type stall struct {
	// keepFrom is the index that the leader's compaction limit (Heartbeat.KeepFrom) must pass for the witness to stop
	// relaying. It is raised past relayed entries, because they don't prove that the leader reaches the voter.
	keepFrom raft.Index
	// pollAt is when the witness next asks the full voters what they have stored.
	pollAt time.Duration
	// recent is the commit index when the witness last polled the voters or, before that, scheduled its first poll.
	recent raft.Index
	// overdue is the commit index of at least one election timeout ago. The witness relays entries to voters that are
	// still behind it. It is 0, which disables relaying, until the voters are first polled.
	overdue raft.Index
}

// relayed tracks a witness's progress in sending entries to one voter.
type relayed struct {
	id raft.PeerID
	// RelayReply is the voter's latest reply. Its indexes can go backward if the voter loses its disk.
	message.RelayReply
	// inflight has the batches that the voter has not confirmed, oldest first.
	inflight []span
	// window is how many batches may be in flight. A suspected message loss sets it to 0 until the voter replies. It
	// grows with each acknowledged batch, so that retries don't flood a slow link.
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

// relays reports whether this member is a witness that may forward committed entries to other voters. It must be
// following a leader, or its messages could carry a higher term and depose the leader.
func (c *Core) relays() bool {
	return c.o.Witness && c.revision() >= envelope.Revision4 && c.follows() && c.log.KnowsConfiguration() &&
		c.configuration().IsVoter(c.o.ID) && c.log.Commit() >= c.log.Compacted()
}

// watchStall runs on a witness for each heartbeat. keepFrom is the first entry that the witness must not compact. If it
// stops advancing, a voter may be cut off from the leader, so the witness polls the voters once per election timeout.
func (c *Core) watchStall(keepFrom raft.Index) {
	s, commit := &c.relay.stall, c.log.Commit()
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

// pollFullVoters asks each non-witness voter for its last stored index. If a voter has made no progress since the last
// poll, the entries in flight to it are treated as lost.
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
			c.sendRelay(id, min(c.log.First()-1, c.log.Commit()), nil) // a gap may be uncommitted
		case c.peerRevision(id) == nil:
			// Find out the voter's protocol version, which is unknown because followers rarely talk to each other.
			// Every release answers AskMembers, and the answer shows the version.
			addr, _ := c.Address(c.o.ID)
			c.send(id, &message.AskMembers{Addr: addr})
		}
	})
}

func (c *Core) sendRelay(to raft.PeerID, prev raft.Index, entries []raft.Entry) {
	term, _ := c.log.TermAt(prev)
	c.send(to, &message.Relay{Prev: raft.LogID{Term: term, Index: prev}, Entries: entries})
}

// relayedVoter returns the witness's record of a full voter, or nil.
func (c *Core) relayedVoter(id raft.PeerID) *relayed {
	if at := slices.IndexFunc(c.relay.voters, func(v relayed) bool { return v.id == id }); at >= 0 {
		return &c.relay.voters[at]
	}
	return nil
}

// awaitsRelay reports whether the witness should send voter v more entries now. It returns false if v needs a snapshot
// from the leader instead, for example because the entries are compacted.
func (c *Core) awaitsRelay(v *relayed) bool {
	overdue, sent := c.relay.stall.overdue, v.sent()
	unserved := v.Stored < overdue || v.Stored == v.Lacked
	return overdue != 0 && unserved && v.hasRoom(c.o.Replication.WindowBytes) && c.relays() &&
		c.understands(v.id, envelope.Revision4) && sent < c.log.Commit() &&
		sent >= max(c.log.First()-1, c.log.EarlierLifeEnd())
}

// relayEntries sends committed entries from this witness to the voters that don't get them from the leader. It starts
// after each voter's commit index, up to which the logs are sure to match.
func (c *Core) relayEntries() {
	maxBytes := c.o.Replication.BatchBytes
	for i := range c.relay.voters {
		for v := &c.relay.voters[i]; c.awaitsRelay(v); {
			entries := c.log.Entries(v.sent()+1, c.log.Commit(), maxBytes)
			if entries == nil {
				c.fetch(v.id, v.sent()+1, c.log.Commit(), maxBytes)
				break
			}
			c.relayBatch(v.id, entries)
		}
	}
}

// relayBatch sends committed entries from this witness to a voter. It rechecks that the voter needs them next, because
// reading them from disk takes time.
func (c *Core) relayBatch(to raft.PeerID, entries []raft.Entry) {
	v, last := c.relayedVoter(to), entries[len(entries)-1].Index
	if v != nil && c.awaitsRelay(v) && entries[0].Index == v.sent()+1 && last <= c.log.Commit() {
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

// otherDiskMayVote reports whether a previous disk of the voter could return and vote. incarnation is the ID of its
// current disk. If the committed configuration lists no disk for the voter, there is no risk: any disk must catch up
// before it votes.
func (c *Core) otherDiskMayVote(id raft.PeerID, incarnation uint64) bool {
	conf := c.configuration()
	return !conf.Counts(id, incarnation) && (conf.Incarnation(id) != 0 || conf.Index > c.log.Commit())
}

// noteCaughtUp lets the witness discard its log up to entry i, which a lagging voter has now stored. The entry was
// committed without that voter, so a majority still has it without the witness.
//
// That holds only if the member was already a voter at index i, with the same disk. Joint configurations are excluded,
// because the new voters alone may have committed the entry.
func (c *Core) noteCaughtUp(id raft.PeerID, incarnation uint64, i raft.Index) {
	then := c.log.ConfigurationAt(i)
	lost := c.log.IsLost(then)
	if i <= c.log.Commit() && !lost && !then.Joint() && then.IsVoter(id) && then.Counts(id, incarnation) &&
		c.configuration().Counts(id, incarnation) {
		c.raiseDroppable(i)
	}
}

// noteRejection records that a follower lacks entries committed before this witness became leader. The witness may
// discard them once the follower catches up. hint is the follower's last possibly matching index.
func (c *Core) noteRejection(p *follower, hint raft.Index) {
	if i := c.relay.committedAtElection; hint < i {
		p.lacked = i
	}
}

// dropForCaughtUpFollowers lets a witness that is temporarily the leader discard the entries that lagging voters have
// now stored.
func (c *Core) dropForCaughtUpFollowers() {
	for _, p := range c.peers() {
		if p.lacked > c.droppable && p.Match >= p.lacked && c.voteStatus(p.ID) == counts {
			c.noteCaughtUp(p.ID, p.Incarnation, p.lacked)
		}
	}
}

// The following functions run on a full voter, which receives the relayed entries.

// onRelay stores committed entries sent by a witness, and replies with this member's commit index.
func (c *Core) onRelay(m *raft.Message, b *message.Relay) {
	batch := &message.AppendEntries{Prev: b.Prev, Entries: b.Entries}
	switch {
	case !c.knownVoter(m.From):
		c.dropMessage(m.From, "it passes on entries, but is not a voter of the group")
		return
	case c.o.Witness || (!c.log.Founded() && firstPeersOnly.Less(c.log.Last())) || !c.log.WellFormed(batch):
		return
	case c.log.TentativeFrom() != 0 && m.Envelope.Life != c.log.Life():
		// The sender's group has the same name, but was bootstrapped separately. Ignore its entries: equal terms and
		// indexes don't imply equal content.
		return
	case c.contradicts(c.leader, batch):
		c.dropMessage(m.From, "it passes on entries that contradict committed ones")
		return
	}
	// Leaders and candidates ignore relayed entries. A leader already has all committed entries, and a candidate must
	// not change the log that its vote requests describe.
	if c.role != Leader && c.role != Candidate {
		c.acceptRelayedGap(b.Prev)
	}
	if c.continuesLog(b) && c.role != Leader && c.role != Candidate {
		c.acceptRelayed(b)
	}
	c.sendWhenDurable(m.From, &message.RelayReply{Stored: c.log.Commit(), Lacked: c.relay.lacked})
}

// continuesLog is the AppendEntries consistency check for entries from a witness. The bootstrap entry has the same term
// and index in every group. So if the log has only that entry, the checksum of the initial peers (Origin) must match
// too.
func (c *Core) continuesLog(b *message.Relay) bool {
	switch term, ok := c.log.TermAt(b.Prev.Index); {
	case !ok || term != b.Prev.Term:
		return false
	case c.log.Founded():
		return true
	case len(b.Entries) == 0 || b.Entries[0].Kind != raft.EntryConfiguration:
		return false
	}
	first, err := raft.DecodeConfiguration(b.Entries[0].Index, b.Entries[0].Data)
	return err == nil && first.Origin == c.configuration().Origin
}

// noteLacked records that the entries in (lastBefore, i] were committed without this member. Its copies are thus extra,
// and the witness may discard the entries. After losing log data, a member records nothing, because it may have
// acknowledged them before.
func (c *Core) noteLacked(lastBefore, i raft.Index) {
	if i > lastBefore && !c.o.Witness && !c.rolledBack && c.log.HasVotingWitness() {
		c.relay.lacked = i
	}
}

// acceptRelayed appends and commits the entries that a witness has sent. The caller has checked that b.Prev is in the
// log.
func (c *Core) acceptRelayed(b *message.Relay) {
	firstNew := slices.IndexFunc(b.Entries, func(e raft.Entry) bool {
		term, ok := c.log.TermAt(e.Index)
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
	c.log.Verify(last)
	c.learnCommit(last)
	if c.role == PreCandidate && !c.electable() {
		// The new entries changed the configuration, and this member may no longer lead. Stop campaigning.
		c.setRole(Follower, "", nil)
	}
}
