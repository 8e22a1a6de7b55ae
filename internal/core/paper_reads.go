package core

import (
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

// reads are linearizable reads that wait for an index (thesis §6.4). A leader confirms that it
// still leads with a round of heartbeats that begins after the read came. A follower asks its
// leader for the index, which needs no round if the two are a quorum. Rounds and questions are
// pipelined, see forward/pipeline.go.
type reads struct {
	// On a leader:
	waiting    []read // reads that wait for the next round of heartbeats
	inRound    []read // reads whose round was sent, oldest round first
	bareQuorum bareQuorum

	// On a follower. The two are kept apart, so that no read depends on clocks unless it says so.
	byQuorum, byLease questions
}

type read struct {
	id    uint64
	from  raft.PeerID // the follower that asked; empty: a read of this member
	lease bool        // it would have been content with the lease
	round uint64
	index raft.Index
}

// Read asks for an index to read at. It is answered once in [Output.Reads], unless this member
// stops.
func (c *Core) Read(now time.Duration, id uint64) {
	c.advance(now)
	c.addRead(id, &c.reads.byQuorum)
}

// ReadAfterLeaseMiss is [Core.Read] for a lease read that has found no lease in [Readable]. On a
// leader it is the same as Read. A follower asks its leader, which answers without a round of
// heartbeats if it has a lease.
func (c *Core) ReadAfterLeaseMiss(now time.Duration, id uint64) {
	c.advance(now)
	if c.understands(c.leader, envelope.Revision1) {
		c.addRead(id, &c.reads.byLease)
	} else {
		c.addRead(id, &c.reads.byQuorum)
	}
}

func (c *Core) addRead(id uint64, q *questions) {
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

// startReads sends the round or the questions that are due.
func (c *Core) startReads() {
	if c.now >= c.nextRoundAt() {
		c.sendReadRound()
	}
	c.askSkippedVoters() // see fast_paths.go
	c.ask(&c.reads.byQuorum, false)
	c.ask(&c.reads.byLease, true)
}

// failReads answers the reads that still wait when a role ends. Followers that have asked this
// leader notice the change of leader themselves.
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

// A leader confirms that it still leads.

// nextRoundAt returns when a leader may send the next round for reads.
func (c *Core) nextRoundAt() time.Duration {
	r := &c.reads
	switch {
	case len(r.waiting) == 0 || !c.box.OwnTermCommitted():
		return notDue
	case len(r.inRound) == 0:
		return c.now
	}
	oldest, newest := r.inRound[0].round, r.inRound[len(r.inRound)-1].round
	return forward.AfterPause(time.Duration(oldest), time.Duration(newest)) // see beginRound
}

// sendReadRound sends a round of heartbeats to the voters: nobody else can confirm a read. The
// regular rounds, which go to all, keep their times.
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

// readRoundSent lets waiting reads depend on the heartbeat round that was just sent. They keep
// waiting until an entry of the leader's own term is committed: before that, the leader does not
// know what is committed (§8).
func (c *Core) readRoundSent() {
	r := &c.reads
	if !c.box.OwnTermCommitted() {
		return
	}
	for _, w := range r.waiting {
		w.round, w.index = c.leading.round, c.box.Commit()
		r.inRound = append(r.inRound, w)
	}
	r.waiting = r.waiting[:0]
	if c.alone() {
		c.onRoundAnswered() // it has its quorum already, and nobody will answer
	}
}

// confirmReads answers the reads whose round a quorum has answered.
func (c *Core) confirmReads(answered uint64) {
	r := &c.reads
	done := 0
	for done < len(r.inRound) && r.inRound[done].round <= answered {
		w := r.inRound[done]
		invariant.Check(w.index <= c.box.Commit(), "a read index is committed", uint64(w.index))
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

// onReadIndex serves a follower's question like a read of this member. A non-member gets no answer:
// it may have been removed, and reads must not outlive membership. Nor does a question that comes
// when too many are pending: the follower will repeat it. A new question replaces one of its kind
// that still waits, because its answer settles both.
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
	leased := b.Lease && c.now < c.leaseEnd() // now is after the follower's read began
	if leased || c.confirmedByQuestion(c.peer(from), b) {
		c.send(from, &message.ReadIndexReply{ID: b.ID, Index: c.box.Commit()})
		return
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

// confirmedByQuestion reports whether a question needs no round, because this leader and the
// follower that asks are a quorum.
//
// The follower has sent the question in this term, after the reads that it is for began. That is
// all that its answer to a round would prove, and it stays true however late or often the question
// arrives. So the question counts like such an answer, on the same terms: it comes from the data
// directory that counts, and that directory has all that it has acknowledged. Otherwise the
// follower may have forgotten a later term, and a round finds out (see disk_identity.go).
//
// It says nothing about any other read, so it is not recorded.
func (c *Core) confirmedByQuestion(p *follower, b *message.ReadIndex) bool {
	if p == nil || b.Incarnation == 0 || !c.box.OwnTermCommitted() {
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

// A follower asks its leader for the index.

// questions are a follower's requests for a read index. An index is good for every read that came
// before it was asked for, so one answer settles all earlier questions, too.
type questions struct {
	ids      []uint64   // of reads, oldest first
	asked    int        // how many of them the questions in flight are for
	sent     []question // oldest first
	repeatAt time.Duration
}

type question struct {
	*message.ReadIndex
	askedAt time.Duration // when it was first sent
	reads   int           // how many reads came between the question before and this one
}

// nextAt returns when the next question may be sent.
func (q *questions) nextAt() time.Duration {
	switch {
	case q.asked == len(q.ids) || len(q.sent) == forward.MaxInFlight:
		return notDue
	case len(q.sent) == 0:
		return 0
	}
	return forward.AfterPause(q.sent[0].askedAt, q.sent[len(q.sent)-1].askedAt)
}

func (q *questions) deadline() time.Duration {
	if len(q.sent) == 0 {
		return notDue
	}
	return min(q.nextAt(), q.repeatAt)
}

// ask sends the next question, if it is due.
func (c *Core) ask(q *questions, lease bool) {
	if c.now < q.nextAt() {
		return
	}
	c.lastQuestion++
	next := question{&message.ReadIndex{ID: c.lastQuestion, Lease: lease}, c.now, len(q.ids) - q.asked}
	if c.understands(c.leader, envelope.Revision3) { // see confirmedByQuestion
		next.Incarnation, next.Received = c.incarnation(), c.verified
	}
	q.sent, q.asked, q.repeatAt = append(q.sent, next), len(q.ids), c.repeatTime()
	c.send(c.leader, next.ReadIndex)
}

// repeatQuestion sends the newest question again, if it is overdue.
func (c *Core) repeatQuestion(q *questions) {
	if len(q.sent) > 0 && c.now >= q.repeatAt {
		q.repeatAt = c.repeatTime()
		c.send(c.leader, q.sent[len(q.sent)-1].ReadIndex)
	}
}

func (c *Core) onReadIndexReply(from raft.PeerID, b *message.ReadIndexReply) {
	for _, q := range [...]*questions{&c.reads.byQuorum, &c.reads.byLease} {
		at := slices.IndexFunc(q.sent, func(sent question) bool { return sent.ID == b.ID })
		switch {
		case at < 0 || from != c.leader:
		case b.Refused:
			c.setRole(Follower, "", nil) // it no longer leads this term, so nobody does
		case c.contradictsReadIndex(b.Index):
			c.dropMessage(from, contradiction)
		default:
			c.learnReadIndex(b.Index)
			c.settleQuestions(q, at, b.Index)
		}
	}
}

// learnReadIndex takes a read index for the leader's commit index, which no heartbeat may have
// brought. A member of another library may pass on the index of a later leader, with another log.
func (c *Core) learnReadIndex(i raft.Index) {
	if !c.o.Foreign {
		c.leaderCommit = max(c.leaderCommit, i) // it may have overtaken the entries
		c.learnCommit(min(i, c.verified))
	}
}

// contradictsReadIndex reports whether this member has committed another entry at a read index than
// the leader, which names only entries of its own term. Then this member was left out of a reset,
// and its state is not the group's.
func (c *Core) contradictsReadIndex(i raft.Index) bool {
	return i <= c.box.Commit() && c.tail.Last().Term < c.term()
}

// settleQuestions answers the reads of the questions up to the given one.
func (c *Core) settleQuestions(q *questions, last int, i raft.Index) {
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
