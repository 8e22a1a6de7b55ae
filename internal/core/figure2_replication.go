package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file is log replication (§5.3), in the order in which a command travels: the leader appends
// it and sends it, a follower stores it, and the leader commits it once a quorum has answered.
// Heartbeats come last. The paper sends them as empty AppendEntries; here they are messages of
// their own, so that they never wait behind entries or for a disk.

// The following functions append commands to the leader's log.

// Propose submits commands for the log, in order. Each proposal is answered once in [Output.Placed], unless this
// member stops. A follower forwards the commands to its leader.
func (c *Core) Propose(now time.Duration, ps []Proposal) {
	c.advance(now)
	c.surveys.calls += uint64(len(ps))
	// Commands that have expired must not take the room of new ones.
	c.expireUntried()
	n := 0
	if len(c.waiting.proposals) == 0 {
		n = c.readyProposals(ps)
	}
	c.takeProposals(ps[:n])
	c.queueProposals(ps[n:])
}

// takeProposals appends, forwards or refuses proposals.
func (c *Core) takeProposals(ps []Proposal) {
	if c.role != Leader {
		for i := range ps {
			if err := c.enqueue(&ps[i]); err != nil {
				c.out.Placed = append(c.out.Placed, Placed{ID: ps[i].ID, Err: err})
			}
		}
		return
	}
	r, tries := entryBatch{data: make([][]byte, 0, len(ps))}, c.triesCommands()
	for i := range ps {
		p := &ps[i]
		err := c.admit(p.Kind, p.Data, p.ExpectTerm)
		if err == nil {
			err = c.admitKind(c.o.ID, p.Kind, p.Data)
		}
		if err == nil {
			err = c.admitVersion(p.Version)
		}
		if err == nil {
			err = c.admitSchemas(p.Kind, p.Data)
		}
		switch {
		case err != nil:
			c.refuseOrKeep(*p, err)
		case tries:
			c.queueForTrial(untried{Command: p.command(), id: p.ID, expires: p.Retries, ordered: p.Ordered})
		default:
			at := c.addToBatch(&r, p.Data, p.Kind, raft.FrameHead+len(p.Data))
			c.out.Placed = append(c.out.Placed, Placed{ID: p.ID, At: at})
		}
	}
	c.appendBatch(&r)
}

// admit returns an error if a command can't be accepted now. expect, if nonzero, is the only term in which the
// command may be appended.
func (c *Core) admit(kind raft.EntryKind, data []byte, expect raft.Term) error {
	if err := c.admitNow(kind, data, expect); err != nil {
		return err
	}
	if c.pendingBytes+int64(raft.FrameHead+len(data)) > c.o.MaxPendingBytes {
		return raft.ErrBusy
	}
	return nil
}

// admitNow is admit for a command that already counts against Options.MaxPendingBytes.
func (c *Core) admitNow(kind raft.EntryKind, data []byte, expect raft.Term) error {
	switch bytes := len(data); {
	case c.role == Leader && c.leading.transfer.to != "":
		return raft.ErrTransferring
	case c.role == Leader && c.stateless():
		// A leader without application state, such as a witness, transfers leadership soon; see interim_leader.go.
		return raft.ErrTransferring
	case bytes > c.o.MaxCommandBytes:
		return raft.ErrTooLarge
	case expect != 0 && expect != c.term():
		return raft.ErrTermChanged
	case c.role == Leader && !c.roomFor(bytes):
		c.room.noteRefusal(int64(raft.FrameHead + bytes))
		if c.transferForRoom() {
			return raft.ErrTransferring
		}
		return raft.ErrDiskFull
	case c.role == Leader && c.witnessFull() && !abortsRestore(kind, data):
		return errWitnessFull
	}
	return c.admitKey(kind, data)
}

// admitKind validates a proposal that is not a plain command. Every member will decode the entry, now and after each
// restart, so undecodable data must not enter the log.
func (c *Core) admitKind(from raft.PeerID, kind raft.EntryKind, data []byte) error {
	if c.o.Foreign && kind != 0 && kind != raft.EntryCommand {
		return errForeign
	}
	if kind > raft.EntryRestore && c.portable() {
		return errPortable
	}
	switch kind {
	case 0, raft.EntryCommand:
	case raft.EntryRestore:
		if !c.configuration().IsVoter(from) {
			c.dropMessage(from, "it wants to replace the state of the group, but has no vote")
			return raft.ErrNotAllowed
		}
		if _, err := message.DecodeRestoreChunk(data); err != nil {
			c.dropMessage(from, "it sent a chunk of a backup that this member can't decode")
			return raft.ErrCorrupt
		}
	case raft.EntrySession:
		if _, err := message.DecodeSession(data); err != nil {
			c.dropMessage(from, "it sent a command of a session that this member can't decode")
			return raft.ErrCorrupt
		}
	default:
		c.dropMessage(from, "it wants to append an entry that only a leader makes")
		return raft.ErrNotAllowed
	}
	return nil
}

// entryBatch collects commands of one kind, to append them to the log together.
type entryBatch struct {
	data [][]byte
	kind raft.EntryKind // 0 means raft.EntryCommand
	// bytes is how much the commands count against Options.MaxPendingBytes.
	bytes int
	// time is the timestamp of the entries. If it is zero, they get the time at which they are appended.
	time time.Time
}

// addToBatch adds an accepted command to the batch, counts the given bytes as pending, and returns the place that the
// command gets. A batch holds only one kind of entry, so a change of kind first flushes the batch to the log.
func (c *Core) addToBatch(r *entryBatch, data []byte, kind raft.EntryKind, bytes int) raft.LogID {
	if kind != r.kind {
		c.appendBatch(r)
		r.kind = kind
	}
	r.data, r.bytes = append(r.data, data), r.bytes+bytes
	c.pendingBytes += int64(bytes)
	return raft.LogID{Term: c.term(), Index: c.tail.Last().Index + raft.Index(len(r.data))}
}

// appendBatch appends the batch to the log, and empties it.
func (c *Core) appendBatch(r *entryBatch) {
	if len(r.data) == 0 {
		return
	}
	kind, at := r.kind, r.time
	if kind == 0 {
		kind = raft.EntryCommand
	}
	if at.IsZero() {
		at = c.entryTime()
	}
	invariant.Check(c.pendingBytes <= c.o.MaxPendingBytes, "pending commands are bounded",
		uint64(c.pendingBytes))
	c.appendEntriesAt(at, kind, r.data)
	c.leading.pending = append(c.leading.pending, span{c.tail.Last().Index, r.bytes})
	r.data, r.bytes = r.data[:0], 0
}

// settlePending stops counting commands against Options.MaxPendingBytes once they are durable and applied, which makes
// room for new commands.
func (c *Core) settlePending() {
	l := c.leading
	if l == nil {
		return
	}
	settled := min(c.applied, c.tail.Durable())
	done := 0
	for done < len(l.pending) && l.pending[done].last <= settled {
		c.pendingBytes -= int64(l.pending[done].bytes)
		done++
	}
	l.pending = append(l.pending[:0], l.pending[done:]...)
	// Retry the queued commands from followers if space was freed. Also retry if no space is in use, because commands
	// also queue until a new group's first commit.
	if done > 0 || len(l.pending) == 0 {
		c.takeWaiting()
	}
}

// appendEntries adds entries of the current term to the leader's log.
func (c *Core) appendEntries(kind raft.EntryKind, data [][]byte) {
	c.appendEntriesAt(c.entryTime(), kind, data)
}

// appendEntriesAt is appendEntries with the given timestamp.
func (c *Core) appendEntriesAt(at time.Time, kind raft.EntryKind, data [][]byte) {
	invariant.Check(c.role == Leader, "only a leader appends entries of its own", uint64(c.role))
	invariant.Check(!c.awaitsSkipSnapshot(), "the log stays as it is while the snapshot of a skip is written")
	if end := c.configuration().SkipTo; end.Term == c.term() {
		invariant.Check(c.tail.Last() == end, "only its gap follows a marker in the same term", uint64(end.Index))
	}
	size := 0
	for _, d := range data {
		size += raft.FrameHead + len(d)
	}
	if c.box.Commit() == c.tail.Last().Index {
		c.leading.waitingSince = c.now
	}
	// Encode all entries into one buffer, to allocate only once.
	slab := make([]byte, 0, size)
	for _, d := range data {
		e := raft.Entry{
			Term: c.term(), Index: c.tail.Last().Index + 1, Kind: kind, Time: at, Data: d,
		}
		slab = e.Encode(slab)
		err := c.tail.Append(e)
		invariant.Check(err == nil, "a leader's own entries are well formed")
		c.room.countAppended([]raft.Entry{e})
		c.noteSkipRequest(&e)
		c.noteRestoreChunk(&e)
	}
	invariant.Check(len(slab) <= size, "the slab was sized for the entries",
		uint64(len(slab)), uint64(size))
}

// The following functions send the leader's entries to its followers.

// replicate sends a follower as much as flow control allows (§5.3). It never waits for a timer while there is
// something to send and the window has room.
func (c *Core) replicate(p *follower) {
	c.withdrawOffer(p)
	for p.MaySend() {
		c.probePastGap(p)
		last := c.tail.Last().Index
		if p.Next < c.firstToSend() {
			if !c.stateless() { // a leader without state has no snapshot to offer
				c.startInstall(p)
			}
			return
		}
		if p.ProbeEmpty() || (p.Next > last && p.State == replicator.Probe) {
			c.sendEntries(p, nil)
			continue
		}
		if p.Next > last || c.bypassLarge(p) {
			return
		}
		entries := c.tail.Entries(p.Next, last, p.BatchBytes())
		// The follower's disk is full, so it would reject commands. Send only cached entries that precede the first
		// command.
		if p.NoRoom {
			entries = beforeCommands(entries)
			if len(entries) == 0 && p.State != replicator.Probe {
				return
			}
			c.sendEntries(p, entries)
			continue
		}
		if entries == nil {
			c.fetch(p.ID, p.Next, last, p.BatchBytes())
			p.Fetching = true
			return
		}
		c.sendEntries(p, entries)
	}
}

// firstToSend returns the first entry that this leader may send. A follower that needs an earlier
// one gets a snapshot.
func (c *Core) firstToSend() raft.Index { return max(c.tail.First(), c.leading.earlierLifeEnd+1) }

// sendEntries sends a follower one AppendEntries, which begins at its next index.
func (c *Core) sendEntries(p *follower, entries []raft.Entry) {
	if len(entries) > 0 && !c.admitLarge(p, &entries[0]) {
		return
	}
	if p.State == replicator.Probe && c.fillsMessage(entries) {
		// Omit the entries to leave room in the message for the group's ID. The follower must check that ID before it
		// accepts this leader; see withholdsLife.
		entries = nil
	}
	prev := raft.LogID{Index: p.Next - 1}
	term, ok := c.tail.TermAt(prev.Index)
	invariant.Check(ok, "the leader knows the term before what it sends", uint64(prev.Index))
	prev.Term = term
	bytes := 0
	for i := range entries {
		invariant.Check(entries[i].Index == prev.Index+1+raft.Index(i), "entries are sent without gaps",
			uint64(entries[i].Index), uint64(prev.Index))
		bytes += entries[i].FrameBytes()
	}
	probe := p.ProbeNumber()
	if probe != 0 {
		probe += p.catchUp.probeBase
		c.leading.lastProbe = max(c.leading.lastProbe, probe)
	}
	c.send(p.ID, &message.AppendEntries{
		Prev: prev, Commit: c.box.Commit(), Entries: entries, Probe: probe,
	})
	p.Sent(c.now, len(entries), bytes, c.box.Commit())
}

// Fetched delivers the entries that a [Fetch] asked for, or none if they can't be read. The state may have changed
// since the request, so Fetched checks again whether the entries are needed.
func (c *Core) Fetched(now time.Duration, peer raft.PeerID, entries []raft.Entry) {
	c.advance(now)
	p := c.endFetch(peer)
	if len(entries) == 0 {
		return
	}
	// If the newest fetched entry is still in the log, so are the entries before it (Log Matching).
	newest := entries[len(entries)-1]
	if term, ok := c.tail.TermAt(newest.Index); !ok || term != newest.Term {
		return
	}
	switch {
	case peer == "":
		if entries[0].Index == c.dispatched+1 && newest.Index <= c.box.Commit() && len(c.out.Apply) == 0 {
			c.dispatch(entries)
		}
	case c.leading == nil:
		c.relayBatch(peer, entries)
	case p != nil && p.MaySend() && !p.NoRoom && p.Next >= c.firstToSend():
		if p.ProbeEmpty() {
			// The follower must first be probed with an empty AppendEntries. Send that now, so that the fetched entries
			// can follow without being read again.
			c.sendEntries(p, nil)
		}
		if p.MaySend() && entries[0].Index == p.Next {
			c.sendEntries(p, within(entries, p.BatchBytes()))
		}
	}
}

// endFetch records that the log read for a peer has finished. It returns nil if this member is not replicating to the
// peer.
func (c *Core) endFetch(peer raft.PeerID) *follower {
	at := slices.Index(c.fetching, peer)
	invariant.Check(at >= 0, "entries that arrive from the disk were asked for")
	c.fetching = slices.Delete(c.fetching, at, at+1)
	p := c.peer(peer)
	if p != nil {
		p.Fetching = false
	}
	return p
}

// FetchFailed reports that the entries of a [Fetch] can't be read. It returns true if a snapshot covers them, so that
// the follower can install the snapshot instead. Otherwise this member has lost entries that it may have
// acknowledged, and must stop.
func (c *Core) FetchFailed(now time.Duration, f Fetch) bool {
	c.advance(now)
	p := c.endFetch(f.Peer)
	if f.Peer == "" || f.Lo > c.snapshot.Last.Index || c.o.Witness {
		return false
	}
	if p != nil && p.State != replicator.Snapshot && p.Next == f.Lo {
		c.startInstall(p)
	}
	return true
}

// within returns the longest prefix of entries that fits in maxBytes, but at least one entry. It is needed because the
// flow-control window may shrink while entries are read from disk.
func within(entries []raft.Entry, maxBytes int) []raft.Entry {
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
		if i > 0 && bytes > maxBytes {
			return entries[:i]
		}
	}
	return entries
}

// The following functions run on a follower, and store the leader's entries.

// onAppendEntries handles entries from the leader (§5.3, Figure 2 "AppendEntries RPC").
func (c *Core) onAppendEntries(from raft.PeerID, b *message.AppendEntries) {
	if !c.wellFormed(b) {
		return
	}
	if c.contradicts(from, b) {
		c.dropMessage(from, contradiction)
		return
	}
	c.acceptLeader(from, true)
	c.appendCommit = max(c.appendCommit, b.Commit)
	if c.hasFalseStart() {
		return // each heartbeat makes this member ask for a snapshot
	}
	c.noteGapOffer(b)
	if b.Prev.Index < c.tail.Compacted() {
		// The entry at b.Prev was compacted, so its term can't be checked. Acknowledge the committed entries instead,
		// which always match the leader's (§5.4).
		c.send(from, &message.AppendEntriesReply{
			Match: min(c.box.Commit(), c.durableInTerm()), Prev: b.Prev.Index,
		})
		return
	}
	if c.room.backlogged && b.Prev.Index > c.tail.Last().Index && len(b.Entries) > 0 {
		// Don't reply, because a rejection would make the leader resend the entries at once. The next heartbeat reply
		// tells the leader that this member has no space.
		return
	}
	if term, ok := c.tail.TermAt(b.Prev.Index); !ok || term != b.Prev.Term {
		hint := c.tail.NewestWithin(b.Prev.Index-1, b.Prev.Term)
		c.send(from, &message.AppendEntriesReply{
			Reject: true, Prev: b.Prev.Index, Hint: hint, Probe: b.Probe,
		})
		return
	}
	lastBefore := c.tail.Last().Index
	accepted, err := c.accept(b.Entries)
	if err != nil {
		return // a configuration entry can't be decoded, so acknowledge nothing
	}
	proven := b.Prev.Index + raft.Index(accepted)
	c.verified = max(c.verified, proven)
	c.learnCommit(min(max(b.Commit, c.leaderCommit), proven))
	c.noteLacked(lastBefore, min(b.Commit, proven))
	c.wasCurrent = c.wasCurrent || (proven >= b.Commit && c.tail.Last().Term == c.term())
	reply := &message.AppendEntriesReply{Match: proven, Prev: b.Prev.Index}
	if proven <= c.durableInTerm() {
		c.send(from, reply)
	} else {
		c.sendWhenDurable(from, reply)
	}
}

// wellFormed reports whether a leader of the current term could have sent b. The indexes must have no gaps, and the
// terms must never decrease or exceed the current term.
func (c *Core) wellFormed(b *message.AppendEntries) bool {
	prev := b.Prev
	if prev.Index == 0 && prev.Term != 0 {
		return false
	}
	if c.splitsGap(prev) {
		return false
	}
	for i := range b.Entries {
		e := &b.Entries[i]
		if e.Index != prev.Index+1 || e.Term < prev.Term || e.Term > c.term() {
			return false
		}
		prev = e.ID()
		if c.splitsGap(prev) {
			return false
		}
	}
	return prev.Term <= c.term()
}

// contradiction is the reason reported for refusing a leader whose log conflicts with committed entries.
const contradiction = "it claims to lead, but contradicts committed entries"

// contradicts reports whether b conflicts with committed entries (§5.4), or with entries that the same leader sent
// earlier. If so, the sender is not the leader or has a damaged log. Following it could lose acknowledged entries.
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

// accept appends entries that follow a matching entry, and truncates the log at the first conflict. Entries that
// already match are kept, because the message may be stale and later entries may be acknowledged (§5.3). It returns
// how many of the given entries the log now has, which is fewer than all if the disk is full.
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
			if c.inGap(e.Index) {
				c.removeGap()
				break
			}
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

// learnCommit raises a follower's commit index to one that the leader has sent. The caller
// guarantees that the log up to i is the leader's.
func (c *Core) learnCommit(i raft.Index) {
	invariant.Check(i <= c.verified, "a follower commits only entries known to match the leader",
		uint64(i), uint64(c.verified))
	c.box.Learn(i)
	if c.installing.From != "" && !c.needsSnapshot(c.installing.Meta.Last) {
		c.abortInstall() // the snapshot is no longer needed, because its entries have arrived through the log
	}
}

// acceptLeader makes this member follow the given leader. The last argument says whether the leader's message is an
// AppendEntries. [Core.authorize] has already ruled out a second leader in this term.
func (c *Core) acceptLeader(leader raft.PeerID, entries bool) {
	invariant.Check(c.leader == "" || c.leader == leader, "a term has one leader", uint64(c.term()))
	if c.role != Follower || c.leader != leader {
		c.becomeFollower(c.term(), leader, nil)
	}
	if c.tail.HardState().Vote == "" {
		// Persist a vote for the leader, so that this member can't vote for anyone else in this term. Otherwise it
		// could elect a second leader together with a member that has lost its disk and votes twice.
		c.tail.SetHardState(raft.HardState{Term: c.term(), Vote: leader})
		c.termSeq = c.tail.Seq()
	}
	c.peerCheck = peerCheck{}
	c.hearLeader(entries)
}

// The following functions handle the followers' replies, and advance the leader's commit index.

// onAppendEntriesReply updates a follower's progress.
func (c *Core) onAppendEntriesReply(from raft.PeerID, b *message.AppendEntriesReply) {
	p := c.answering(from, b.Incarnation)
	if p == nil {
		return
	}
	if b.Reject {
		base := p.catchUp.probeBase
		// Remove the offset that was added to the probe's sequence number when it was sent. Numbers from before the
		// peer's Progress was reset become 0, which matches no probe.
		news := p.Rejected(b.Prev, max(b.Probe, base)-base)
		c.waiveRenewal(p)
		if c.voteStatus(from) == mustRenew {
			// Use a heartbeat to tell the follower that it has lost acknowledged entries.
			c.sendHeartbeat(p)
			return
		}
		if news && c.inGap(b.Prev) {
			c.onGapRejected(p)
			return
		}
		if news && b.Hint.Index < b.Prev {
			// Find the last entry at which the logs could match: neither its index nor its term may exceed those in the
			// follower's rejection hint. If that entry is compacted, the follower needs a snapshot.
			agreed := c.tail.NewestWithin(b.Hint.Index, b.Hint.Term).Index
			p.Retreat(min(agreed, b.Hint.Index) + 1)
			c.noteRejection(p, b.Hint.Index)
		}
		return
	}
	if b.Match > c.tail.Last().Index {
		return // an answer to entries that were never sent
	}
	if p.Accepted(c.now, b.Match) {
		c.countCommit()
	}
}

// countCommit raises the commit index to the highest index that is durable on a quorum. The leader's own entries also
// count only once they are durable (thesis §10.2.1).
func (c *Core) countCommit() {
	conf, readsWait := c.configuration(), c.offersOutstanding()
	rose := c.box.Count(conf, func(id raft.PeerID) raft.Index {
		if id == c.o.ID && c.votes() {
			return c.tail.Durable()
		}
		if p := c.peer(id); p != nil && c.voteStatus(id) == counts {
			return c.countedMatch(p)
		}
		return 0
	})
	if rose {
		l := c.leading
		c.notePause(c.now - l.committedAt)
		l.committedAt, l.waitingSince = c.now, c.now
		c.planAnnouncement()
		commit := c.box.Commit()
		term, ok := c.tail.TermAt(commit)
		invariant.Check(ok && term == c.term(),
			"only an entry of the current term is committed by counting (§5.4.2)",
			uint64(term), uint64(c.term()), uint64(commit))
		if readsWait {
			c.onRoundAnswered()
		}
	}
}

// The following functions send and answer heartbeats.

// tickLeader sends heartbeats, and steps down without a quorum (check-quorum, thesis §6.2).
func (c *Core) tickLeader() {
	l := c.leading
	if c.now >= l.checkAt {
		l.checkAt = c.now + c.o.HeartbeatInterval
		if quorumAt := max(c.lastQuorumAt(), l.since); c.now-quorumAt > c.o.ElectionTimeout {
			c.becomeFollower(c.term(), "", errNoQuorum)
			return
		}
		c.transferToBetterVoter()
	}
	if c.now >= l.heartbeatAt {
		c.detector.recordLateness(c.now, l.heartbeatAt)
		c.broadcast()
	}
}

// broadcast sends one round of heartbeats.
func (c *Core) broadcast() {
	c.releaseLeavers()
	c.beginRound()
	c.offerSleep()
	for _, p := range c.leading.peers {
		if !c.sparesHeartbeat(p) {
			c.sendHeartbeat(p)
		}
		c.repeatInstall(p)
		c.offerPossibleGap(p)
	}
	c.readRoundSent()
}

// beginRound starts a round of heartbeats. The round's number is the current time, raised if necessary to exceed the
// previous number.
func (c *Core) beginRound() {
	l := c.leading
	l.round = max(uint64(c.now), l.round+1)
	l.heartbeatAt = c.now + c.roundInterval()
	c.beginFreshnessRound()
}

// sendHeartbeat sends p a heartbeat as part of the latest heartbeat round. The reply can confirm only reads that
// arrived before that round began.
func (c *Core) sendHeartbeat(p *follower) {
	heartbeat := &message.Heartbeat{Round: c.leading.round, Commit: min(c.box.Commit(), p.Match)}
	c.extendHeartbeat(p, heartbeat)
	c.send(p.ID, heartbeat)
}

// onHeartbeat replies to the leader at once, without waiting for the disk. The reply states that this member is in
// the leader's term, and how much of its log is already durable.
func (c *Core) onHeartbeat(from raft.PeerID, b *message.Heartbeat) {
	c.acceptLeader(from, false)
	// Remember the leader's commit index, because the heartbeat may arrive before the entries that it commits.
	c.leaderCommit = max(c.leaderCommit, b.Commit)
	c.learnCommit(min(b.Commit, c.verified))
	if b.Round == 0 { // the heartbeat only announces the commit index, or makes an offer
		c.noteOffer(b.Offer)
		return
	}
	reply := c.onHeartbeatExtensions(b)
	reply.Round, reply.Received, reply.Match = b.Round, c.verified, min(c.verified, c.durableInTerm())
	c.send(from, reply)
	c.report(b.Round)
}

// onHeartbeatReply updates a follower's match index, and records that the follower has answered the heartbeat's
// round.
func (c *Core) onHeartbeatReply(from raft.PeerID, b *message.HeartbeatReply) {
	p := c.peer(from)
	if p == nil || b.Round == 0 || b.Round > c.leading.round || b.Round < p.AnsweredRound {
		// Ignore an invalid or outdated reply. The follower may have lost its disk since sending an old reply.
		return
	}
	c.beforeHeartbeatReply(p, b)
	// Ignore an unchanged match index. p.Accepted would take it for the answer to an AppendEntries probe that may still
	// be waiting to be sent.
	if b.Match > p.Match && b.Match <= c.tail.Last().Index && p.Accepted(c.now, b.Match) {
		c.countCommit()
	}
	p.OnHeartbeatReply(c.now, b.Received)
	if !c.afterHeartbeatReply(p, b) {
		return
	}
	p.AnsweredRound = b.Round
	c.onRoundAnswered()
}

// onRoundAnswered completes the reads that waited for a quorum to answer a heartbeat round.
func (c *Core) onRoundAnswered() {
	answered := c.answeredRound()
	c.confirmReads(answered)
	c.endFreshnessRound(answered)
}

// answeredRound returns the latest heartbeat round that a quorum has answered. Rounds are numbered by their start time,
// so reads use the result as a time at which this member was still the leader (thesis §6.4).
func (c *Core) answeredRound() uint64 {
	return c.quorumRound(func(p *follower) uint64 { return p.AnsweredRound })
}

// quorumRound returns the latest heartbeat round that a quorum has reached, where of(p) is the round that follower p
// has reached.
func (c *Core) quorumRound(of func(*follower) uint64) uint64 {
	conf := c.configuration()
	return ballotbox.Reached(conf, func(id raft.PeerID) uint64 {
		if id == c.o.ID {
			return c.leading.round
		}
		if p := c.peer(id); p != nil && c.voteStatus(id) == counts {
			return of(p)
		}
		return 0
	})
}

// lastQuorumAt returns when heartbeat replies last arrived from a quorum, for check-quorum. Even late replies count, so
// that overload does not depose the leader. They don't prove current leadership, so reads and leases must not use the
// result.
func (c *Core) lastQuorumAt() time.Duration {
	if c.alone() {
		return c.now
	}
	arrived := func(p *follower) uint64 { return uint64(p.replies.lastAt) }
	return c.hostedQuorumAt(time.Duration(c.quorumRound(arrived)))
}
