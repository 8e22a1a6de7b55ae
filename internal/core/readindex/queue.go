package readindex

import (
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/raft"
)

// notDue is the deadline of an action that waits for an input instead of a timer.
const notDue = time.Duration(math.MaxInt64)

// Read is a read that waits on the leader.
type Read struct {
	ID uint64
	// From is the follower that requested the read index, or empty for a local read.
	From raft.PeerID
	// Lease is set if the requester accepts an answer that is based on the leader's lease instead of a heartbeat round.
	Lease bool
	// Round is the heartbeat round that confirms Index. [Queue.RoundSent] sets both.
	Round uint64
	Index raft.Index
}

// Queue holds a leader's reads. Its counterpart in etcd is readOnly.
type Queue struct {
	// waiting holds the reads for which no heartbeats have been sent.
	waiting []Read
	// inRound holds the reads that wait for heartbeat replies, oldest first.
	inRound []Read

	// needless lists the voters to skip when confirming the next reads, because a quorum quickly confirmed the last
	// reads without them.
	needless []raft.PeerID
	// skipped lists the voters that were sent no heartbeat for the oldest unconfirmed reads.
	skipped []raft.PeerID
}

// Len returns the number of reads.
func (q *Queue) Len() int { return len(q.waiting) + len(q.inRound) }

// Add queues a read for the next round of heartbeats.
func (q *Queue) Add(r Read) { q.waiting = append(q.waiting, r) }

// Replace puts r in the place of the same follower's queued request of the same kind (lease or quorum), because one reply
// answers both. It returns false if there is no such request.
func (q *Queue) Replace(r Read) bool {
	at := slices.IndexFunc(q.waiting, func(w Read) bool { return w.From == r.From && w.Lease == r.Lease })
	if at >= 0 {
		q.waiting[at].ID = r.ID
	}
	return at >= 0
}

// Confirms reports whether heartbeats have already been sent for a follower's request.
func (q *Queue) Confirms(from raft.PeerID, id uint64) bool {
	return slices.ContainsFunc(q.inRound, func(r Read) bool { return r.From == from && r.ID == id })
}

// NextRoundAt returns when the leader may next send heartbeats for the queued reads.
func (q *Queue) NextRoundAt() time.Duration {
	switch {
	case len(q.waiting) == 0:
		return notDue
	case len(q.inRound) == 0:
		return 0
	}
	oldest, newest := q.inRound[0].Round, q.inRound[len(q.inRound)-1].Round
	// Heartbeat rounds are numbered by their start time, so the numbers convert to durations.
	return forward.AfterPause(time.Duration(oldest), time.Duration(newest))
}

// Deadline returns when heartbeats are due, unless replies arrive first.
func (q *Queue) Deadline() time.Duration {
	if len(q.inRound) == 0 {
		return notDue
	}
	return min(q.NextRoundAt(), q.skippedUntil())
}

// RoundSent assigns the queued reads to the heartbeat round that was just sent, and gives them their read index.
func (q *Queue) RoundSent(round uint64, index raft.Index) {
	for _, r := range q.waiting {
		r.Round, r.Index = round, index
		q.inRound = append(q.inRound, r)
	}
	q.waiting = q.waiting[:0]
}

// Confirm passes the reads of the answered round and of earlier ones to serve, oldest first, until serve returns false. It
// removes the reads that were served, and reports whether there were any.
func (q *Queue) Confirm(answered uint64, serve func(Read) bool) bool {
	done := 0
	for done < len(q.inRound) && q.inRound[done].Round <= answered && serve(q.inRound[done]) {
		done++
	}
	if done > 0 {
		q.needless, q.skipped = q.needless[:0], q.skipped[:0]
	}
	q.inRound = append(q.inRound[:0], q.inRound[done:]...)
	return done > 0
}

// Local returns the IDs of the leader's own reads, oldest first.
func (q *Queue) Local() (ids []uint64) {
	for _, r := range slices.Concat(q.inRound, q.waiting) {
		if r.From == "" {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// Shrink frees unused slice capacity.
func (q *Queue) Shrink() { q.waiting, q.inRound = slices.Concat(q.waiting), slices.Concat(q.inRound) }

// On a fast network, handling messages is most of a read's cost. So if a quorum confirmed the last reads quickly, the
// leader sends the heartbeats for the next reads only to that quorum. The other voters get them only if it is late. To
// the rest of the protocol, this looks like a delayed or lost heartbeat.

const (
	quickRound = 500 * time.Microsecond
	// The leader may ask only some voters to confirm a read. skipFor is how long it waits before asking the rest, and
	// so how long a failed voter delays one read.
	skipFor = 2 * quickRound
)

// Unneeded records that a quorum has confirmed the reads of a round without this voter.
func (q *Queue) Unneeded(now time.Duration, round uint64, id raft.PeerID) {
	if now-time.Duration(round) < quickRound {
		q.needless = append(q.needless, id)
	}
}

// Skip reports whether the leader can confirm the queued reads without sending this voter a heartbeat. A voter that
// requested one of the reads is never skipped, because it needs the commit index in the heartbeat.
func (q *Queue) Skip(id raft.PeerID) bool {
	if len(q.inRound) > 0 || !slices.Contains(q.needless, id) ||
		slices.ContainsFunc(q.waiting, func(r Read) bool { return r.From == id }) {
		return false
	}
	q.skipped = append(q.skipped, id)
	return true
}

func (q *Queue) skippedUntil() time.Duration {
	if len(q.skipped) > 0 {
		return time.Duration(q.inRound[0].Round) + skipFor
	}
	return notDue
}

// TakeSkipped returns the skipped voters once the others are late. The result is valid until the next call of [Queue.Skip].
func (q *Queue) TakeSkipped(now time.Duration) (ids []raft.PeerID) {
	if now >= q.skippedUntil() {
		ids, q.skipped = q.skipped, q.skipped[:0]
	}
	return ids
}
