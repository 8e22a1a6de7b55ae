package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file serves linearizable reads with a read index, without a write to the log (§8, thesis
// §6.4). lease_reads.go has the reads that need no message.

// reads holds the linearizable reads that wait for a read index (thesis §6.4). A leader confirms that it still leads
// with heartbeats sent after the read arrived. A follower requests the index from its leader. Both are pipelined; see
// forward/pipeline.go.
type reads struct {
	waiting []read
	// inRound holds a leader's reads that wait for heartbeat replies, oldest first.
	inRound    []read
	bareQuorum bareQuorum

	// A follower requests read indexes separately for quorum reads and lease reads, so that quorum reads never depend
	// on clocks.
	byQuorum, byLease readRequests
}

type read struct {
	id uint64
	// from is the follower that requested the read index, or empty for a local read.
	from raft.PeerID
	// lease is set if the requester accepts an answer that is based on the leader's lease instead of a heartbeat round.
	lease bool
	round uint64
	index raft.Index
}

// Read requests a read index. Exactly one answer appears in [Output.Reads], unless this member stops.
func (c *Core) Read(now time.Duration, id uint64) {
	c.advance(now)
	c.addRead(id, &c.reads.byQuorum)
}

// ReadAfterLeaseMiss serves a lease read on a member that has no valid lease (see [Readable]). On a leader it equals
// [Core.Read]. A follower requests a read index, which the leader may grant from its lease, without heartbeats.
func (c *Core) ReadAfterLeaseMiss(now time.Duration, id uint64) {
	c.advance(now)
	if c.understands(c.leader, envelope.Revision1) {
		c.addRead(id, &c.reads.byLease)
	} else {
		c.addRead(id, &c.reads.byQuorum)
	}
}

func (c *Core) addRead(id uint64, q *readRequests) {
	c.surveys.calls++
	switch {
	case c.leader == "":
		c.readReady(id, 0, raft.ErrNoLeader)
	case c.pendingReads() >= c.o.MaxPendingReads:
		c.readReady(id, 0, raft.ErrBusy)
	case c.role == Leader:
		c.reads.waiting = append(c.reads.waiting, read{id: id})
	default:
		q.ids = append(q.ids, id)
	}
}

func (c *Core) readReady(id uint64, i raft.Index, err error) {
	c.out.Reads = append(c.out.Reads, ReadReady{ID: id, Index: i, Err: err})
}

func (c *Core) pendingReads() int {
	r := &c.reads
	return len(r.waiting) + len(r.inRound) + len(r.byQuorum.ids) + len(r.byLease.ids)
}

// startReads sends the heartbeat round or the read index requests that are due.
func (c *Core) startReads() {
	if c.now >= c.nextRoundAt() {
		c.sendReadRound()
	}
	c.askSkippedVoters()
	c.requestReadIndex(&c.reads.byQuorum, false)
	c.requestReadIndex(&c.reads.byLease, true)
}

// failReads fails the pending local reads when this member's role changes. Followers' requests get no reply, because
// followers notice a leader change themselves.
func (c *Core) failReads(old *roleState) {
	r, err := &old.reads, raft.ErrNoLeader
	if old.role == Leader {
		err = raft.ErrLeadershipLost
	}
	for _, id := range slices.Concat(r.byQuorum.ids, r.byLease.ids) {
		c.readReady(id, 0, err)
	}
	for _, list := range [...][]read{r.inRound, r.waiting} {
		for _, w := range list {
			if w.from == "" {
				c.readReady(w.id, 0, err)
			}
		}
	}
}

// The functions below run on the leader, which confirms that it still leads before it answers a read.

// nextRoundAt returns when a leader may next send heartbeats to confirm reads.
func (c *Core) nextRoundAt() time.Duration {
	r := &c.reads
	switch {
	case len(r.waiting) == 0 || !c.log.OwnTermCommitted():
		return notDue
	case len(r.inRound) == 0:
		return c.now
	}
	oldest, newest := r.inRound[0].round, r.inRound[len(r.inRound)-1].round
	// Heartbeat rounds are numbered by their start time, so the numbers convert to durations.
	return forward.AfterPause(time.Duration(oldest), time.Duration(newest))
}

// sendReadRound sends an extra round of heartbeats to confirm the waiting reads. It skips learners, whose replies don't
// count. The schedule of the regular heartbeats does not change.
func (c *Core) sendReadRound() {
	l, conf := c.leading, c.configuration()
	regular := l.heartbeatAt
	c.beginRound()
	l.heartbeatAt = regular
	for _, p := range l.peers {
		if conf.IsVoter(p.ID) && !c.skipVoter(p.ID) {
			c.sendHeartbeat(p)
		}
	}
	c.readRoundSent()
}

// readRoundSent assigns the waiting reads to the heartbeat round that was just sent. It does nothing until the leader
// has committed an entry of its own term, because before then the leader's commit index may be out of date (§8).
func (c *Core) readRoundSent() {
	r := &c.reads
	if !c.log.OwnTermCommitted() {
		return
	}
	for _, w := range r.waiting {
		w.round, w.index = c.leading.round, c.readFloor()
		r.inRound = append(r.inRound, w)
	}
	r.waiting = r.waiting[:0]
	if c.alone() {
		c.onRoundAnswered() // a single voter is its own quorum
	}
}

// confirmReads completes the reads that waited for a quorum to answer the given heartbeat round, or an earlier one.
func (c *Core) confirmReads(answered uint64) {
	r := &c.reads
	done := 0
	for done < len(r.inRound) && r.inRound[done].round <= answered {
		w := r.inRound[done]
		if w.index > c.log.Commit() {
			invariant.Check(w.index <= c.readFloor(), "a read index is committed or offered", uint64(w.index))
			if !c.offersUnusedAt(w.round) {
				break
			}
			w.index = c.log.Commit()
		}
		if w.from == "" {
			c.readReady(w.id, w.index, nil)
		} else {
			c.send(w.from, &message.ReadIndexReply{ID: w.id, Index: w.index})
		}
		done++
	}
	if done > 0 {
		c.noteQuorum(answered)
	}
	r.inRound = append(r.inRound[:0], r.inRound[done:]...)
}

// onReadIndex serves a follower's read index request. It ignores non-members, because a removed member must not serve
// reads. If too many reads are pending, it drops the request, and the follower retries. A new request replaces the
// follower's queued request of the same kind (lease or quorum), because one reply answers both.
func (c *Core) onReadIndex(from raft.PeerID, b *message.ReadIndex) {
	if c.role != Leader {
		c.send(from, &message.ReadIndexReply{ID: b.ID, Refused: true})
		return
	}
	asked := func(r read) bool { return r.from == from && r.id == b.ID }
	if _, member := c.configuration().Peer(from); !member ||
		slices.ContainsFunc(c.reads.inRound, asked) {
		return
	}
	// The follower's read began before c.now, so a lease that is valid now covers the read.
	leased := b.Lease && c.now < c.leaseEnd()
	if leased || c.confirmedByRequest(c.peer(from), b) {
		if !c.offersOutstanding() {
			c.send(from, &message.ReadIndexReply{ID: b.ID, Index: c.log.Commit()})
			return
		}
		if c.answerWithOffer(c.peer(from), b.ID) {
			return
		}
	}
	waits := slices.IndexFunc(c.reads.waiting, func(r read) bool {
		return r.from == from && r.lease == b.Lease
	})
	if waits >= 0 {
		c.reads.waiting[waits].id = b.ID
		return
	}
	if c.pendingReads() >= c.o.MaxPendingReads {
		return
	}
	c.reads.waiting = append(c.reads.waiting, read{id: b.ID, from: from, lease: b.Lease})
}

// confirmedByRequest reports whether a follower's read index request needs no heartbeat round, because this leader and
// that follower form a quorum.
//
// The request shows that the follower was still in this term after its reads began. So it counts as a heartbeat reply
// for those reads only, even if it is delayed or duplicated.
//
// A follower that has lost data does not count, because it may have forgotten a later term (see disk_identity.go).
func (c *Core) confirmedByRequest(p *follower, b *message.ReadIndex) bool {
	if p == nil || b.Incarnation == 0 || !c.log.OwnTermCommitted() {
		return false
	}
	remembers := b.Incarnation == p.Incarnation && b.Received >= p.Match
	return remembers && c.quorumRound(func(other *follower) uint64 {
		if other == p {
			return c.leading.round
		}
		return 0
	}) != 0
}

// The code below runs on a follower, which asks its leader for a read index.

// readRequests tracks a follower's requests for a read index. An index is valid for every read that began before it
// was requested, so one reply also settles all earlier requests.
type readRequests struct {
	// ids identifies the pending reads, oldest first.
	ids []uint64
	// asked is how many of the pending reads are covered by requests in flight.
	asked int
	// sent holds the requests in flight, oldest first.
	sent     []readRequest
	repeatAt time.Duration
}

type readRequest struct {
	*message.ReadIndex
	// askedAt is when the request was first sent.
	askedAt time.Duration
	// reads is how many pending reads this request is the first to cover.
	reads int
	// uncommitted is a read index that the leader has sent before its commit, or 0; see follower_commit.go.
	uncommitted raft.Index
}

// nextAt returns when the next request may be sent.
func (q *readRequests) nextAt() time.Duration {
	switch {
	case q.asked == len(q.ids) || len(q.sent) == forward.MaxInFlight:
		return notDue
	case len(q.sent) == 0:
		return 0
	}
	return forward.AfterPause(q.sent[0].askedAt, q.sent[len(q.sent)-1].askedAt)
}

func (q *readRequests) deadline() time.Duration {
	if len(q.sent) == 0 {
		return notDue
	}
	return min(q.nextAt(), q.repeatAt)
}

// requestReadIndex sends the next read index request, if it is due.
func (c *Core) requestReadIndex(q *readRequests, lease bool) {
	if c.now < q.nextAt() {
		return
	}
	c.lastReadIndexID++
	next := readRequest{&message.ReadIndex{ID: c.lastReadIndexID, Lease: lease}, c.now, len(q.ids) - q.asked, 0}
	// Prove that this follower has lost no data, by sending its data directory ID and log position. The leader can then
	// count the request as a heartbeat reply; see confirmedByRequest.
	if c.understands(c.leader, envelope.Revision3) {
		next.Incarnation, next.Received = c.log.Incarnation(), c.log.Verified()
	}
	q.sent, q.asked, q.repeatAt = append(q.sent, next), len(q.ids), c.repeatTime()
	c.send(c.leader, next.ReadIndex)
}

// repeatReadRequest resends the newest read index request, if its reply is overdue.
func (c *Core) repeatReadRequest(q *readRequests) {
	if len(q.sent) > 0 && c.now >= q.repeatAt {
		q.repeatAt = c.repeatTime()
		c.send(c.leader, q.sent[len(q.sent)-1].ReadIndex)
	}
}

func (c *Core) onReadIndexReply(from raft.PeerID, b *message.ReadIndexReply) {
	for _, q := range [...]*readRequests{&c.reads.byQuorum, &c.reads.byLease} {
		at := slices.IndexFunc(q.sent, func(sent readRequest) bool { return sent.ID == b.ID })
		switch {
		case at < 0 || from != c.leader:
		case b.Refused:
			c.setRole(Follower, "", nil) // the sender has stepped down, so this term has no leader
		case c.log.ContradictsReadIndex(b.Index):
			c.dropMessage(from, contradiction)
		case b.Uncommitted:
			// Keep the first answer. That to a repeated request may have a higher index each time.
			q.sent[at].uncommitted = cmp.Or(q.sent[at].uncommitted, b.Index)
		default:
			c.learnReadIndex(b.Index)
			c.settleReadRequests(q, at, b.Index)
		}
	}
}

// learnReadIndex uses a read index to advance this follower's commit index ahead of the next heartbeat. That is unsafe
// if some members run another Raft library: they may relay the index from a newer leader, whose log differs.
func (c *Core) learnReadIndex(i raft.Index) {
	if !c.o.Foreign {
		// Remember the index, because the entries up to it may not have arrived yet.
		c.leaderCommit = max(c.leaderCommit, i)
		c.learnCommit(min(i, c.log.Verified()))
	}
}

// settleReadRequests handles the leader's reply to the request q.sent[last]. All reads that wait for that request or an
// earlier one get the read index i.
func (c *Core) settleReadRequests(q *readRequests, last int, i raft.Index) {
	if r := q.sent[last]; !r.Lease {
		c.learnFresh(Fresh{r.askedAt, i})
	}
	n := 0
	for _, sent := range q.sent[:last+1] {
		n += sent.reads
	}
	for _, id := range q.ids[:n] {
		c.readReady(id, i, nil)
	}
	q.ids, q.asked, q.sent = slices.Delete(q.ids, 0, n), q.asked-n, slices.Delete(q.sent, 0, last+1)
}
