package readindex

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Requester holds a follower's reads, and its requests for their read indexes. An index is valid for every read that began
// before it was requested, so one reply also settles all earlier requests.
type Requester struct {
	// Quorum reads and lease reads have separate requests, so that quorum reads never depend on clocks.
	kinds [2]requests
}

const (
	byQuorum = iota
	byLease
)

type requests struct {
	// ids identifies the pending reads, oldest first.
	ids []uint64
	// asked is how many of the pending reads are covered by requests in flight.
	asked int
	// sent holds the requests in flight, oldest first.
	sent     []request
	repeatAt time.Duration
}

type request struct {
	*message.ReadIndex
	// askedAt is when the request was first sent.
	askedAt time.Duration
	// reads is how many pending reads this request is the first to cover.
	reads int
	// uncommitted is a read index that the leader has sent before its commit, or 0.
	uncommitted raft.Index
}

// Answer is the read index for some reads.
type Answer struct {
	// IDs is valid only during the call that passes the answer.
	IDs   []uint64
	Index raft.Index
	// AskedAt is when the index was requested.
	AskedAt time.Duration
	// Lease is set if the leader may have answered from its lease.
	Lease bool
}

// Len returns the number of reads.
func (r *Requester) Len() int { return len(r.kinds[byQuorum].ids) + len(r.kinds[byLease].ids) }

// IDs returns the IDs of the reads.
func (r *Requester) IDs() []uint64 { return slices.Concat(r.kinds[byQuorum].ids, r.kinds[byLease].ids) }

// Add queues a read. If lease is set, the leader may answer from its lease.
func (r *Requester) Add(id uint64, lease bool) {
	q := &r.kinds[byQuorum]
	if lease {
		q = &r.kinds[byLease]
	}
	q.ids = append(q.ids, id)
}

// Next returns a request with the given ID if one is due, or else nil. Its reply is overdue at repeatAt.
func (r *Requester) Next(now, repeatAt time.Duration, id uint64) *message.ReadIndex {
	for kind := range r.kinds {
		if q := &r.kinds[kind]; now >= q.nextAt() {
			next := request{&message.ReadIndex{ID: id, Lease: kind == byLease}, now, len(q.ids) - q.asked, 0}
			q.sent, q.asked, q.repeatAt = append(q.sent, next), len(q.ids), repeatAt
			return next.ReadIndex
		}
	}
	return nil
}

// nextAt returns when the next request may be sent.
func (q *requests) nextAt() time.Duration {
	switch {
	case q.asked == len(q.ids) || len(q.sent) == forward.MaxInFlight:
		return notDue
	case len(q.sent) == 0:
		return 0
	}
	return forward.AfterPause(q.sent[0].askedAt, q.sent[len(q.sent)-1].askedAt)
}

// Repeat returns the newest request of each kind whose reply is overdue. The next reply is overdue at repeatAt.
func (r *Requester) Repeat(now, repeatAt time.Duration) (overdue []*message.ReadIndex) {
	for kind := range r.kinds {
		if q := &r.kinds[kind]; len(q.sent) > 0 && now >= q.repeatAt {
			q.repeatAt = repeatAt
			overdue = append(overdue, q.sent[len(q.sent)-1].ReadIndex)
		}
	}
	return overdue
}

// Deadline returns when a request is due, unless a reply arrives first.
func (r *Requester) Deadline() time.Duration {
	at := notDue
	for kind := range r.kinds {
		if q := &r.kinds[kind]; len(q.sent) > 0 {
			at = min(at, q.nextAt(), q.repeatAt)
		}
	}
	return at
}

// find returns the place of a request in flight, or nil.
func (r *Requester) find(id uint64) (q *requests, at int) {
	for kind := range r.kinds {
		q = &r.kinds[kind]
		if at = slices.IndexFunc(q.sent, func(sent request) bool { return sent.ID == id }); at >= 0 {
			return q, at
		}
	}
	return nil, 0
}

// Awaits reports whether a request is in flight.
func (r *Requester) Awaits(id uint64) bool {
	q, _ := r.find(id)
	return q != nil
}

// Receive handles the reply to a request in flight. It passes the reads that the reply settles to serve. If the reply's
// index is not committed yet, they wait for [Requester.Committed].
func (r *Requester) Receive(b *message.ReadIndexReply, serve func(Answer)) {
	q, at := r.find(b.ID)
	if b.Uncommitted {
		// Keep the first answer. That to a repeated request may have a higher index each time.
		q.sent[at].uncommitted = cmp.Or(q.sent[at].uncommitted, b.Index)
		return
	}
	q.settle(at, b.Index, serve)
}

// Committed passes the reads to serve whose read index was not committed when the leader sent it, and now is.
func (r *Requester) Committed(commit raft.Index, serve func(Answer)) {
	for kind := range r.kinds {
		q := &r.kinds[kind]
		for at, sent := range slices.Backward(q.sent) {
			if sent.uncommitted != 0 && sent.uncommitted <= commit {
				q.settle(at, sent.uncommitted, serve)
				break
			}
		}
	}
}

// settle gives the read index i to all reads that wait for the request q.sent[last], or for an earlier one.
func (q *requests) settle(last int, i raft.Index, serve func(Answer)) {
	n := 0
	for _, sent := range q.sent[:last+1] {
		n += sent.reads
	}
	serve(Answer{IDs: q.ids[:n], Index: i, AskedAt: q.sent[last].askedAt, Lease: q.sent[last].Lease})
	q.ids, q.asked, q.sent = slices.Delete(q.ids, 0, n), q.asked-n, slices.Delete(q.sent, 0, last+1)
}

// Shrink frees unused slice capacity.
func (r *Requester) Shrink() {
	for kind := range r.kinds {
		q := &r.kinds[kind]
		q.ids, q.sent = slices.Concat(q.ids), slices.Concat(q.sent)
	}
}
