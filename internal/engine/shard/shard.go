// Package shard gives turns to the members of many groups, and gathers what they write and send. So
// all groups of a turn share one write to the log, and one list of messages for each address.
//
// It has no goroutine, clock or I/O. A host wakes the members that have inputs, and does this after
// a wake and at [Shard.Deadline]:
//
//	s.Turn(now)
//	s.TakeWrites(&batch)
//	s.TakeMessages(transport.Send)
package shard

import (
	"container/heap"
	"math"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Never is the deadline of what needs no turn unless it is woken.
const Never time.Duration = math.MaxInt64

// maxTurn is how many members a turn serves. It bounds how long the first one's messages wait.
const maxTurn = 256

// Member is a member of one group, with its inputs.
type Member interface {
	// Turn feeds, ticks and dispatches the member, and returns its next deadline. The output is
	// scratch space that all members share. The member reads the clock itself, after it has taken its
	// inputs: a lease promise must not count from before the heartbeat was sent.
	Turn(out *core.Output) (deadline time.Duration, err error)
	// Left says that the member has lost its seat, because Turn returned err or panicked.
	Left(err error)
}

// Shard is a set of members. The zero value is empty.
type Shard[M Member] struct {
	first, last *Seat[M] // the ready queue
	ready       int      // its length
	deadlines   deadlines[M]

	out    core.Output
	writes Batch[M]
	outbox outbox
}

// Seat is the place of a member in a shard.
type Seat[M Member] struct {
	shard  *Shard[M] // nil: the member has left
	member M

	queued bool          // in the ready queue, where a seat is at most once
	since  time.Duration // when it got there
	next   *Seat[M]

	deadline time.Duration
	position int // in the heap of deadlines, unless the deadline is Never

	// Footprint is loaded shortly before the member's turn. The member may change it during its turn.
	Footprint prefetch.List
}

// Add seats a member, which gets no turn before it is woken. Add does not change the shard, so any
// goroutine may call it.
func (s *Shard[M]) Add(m M) *Seat[M] { return &Seat[M]{shard: s, member: m, deadline: Never} }

// Wake queues the member for a turn, unless it is queued or has left. It has had inputs since then.
func (t *Seat[M]) Wake(since time.Duration) {
	s := t.shard
	if s == nil || t.queued {
		return
	}
	t.queued, t.since = true, since
	if s.first == nil {
		s.first = t
	} else {
		s.last.next = t
	}
	s.last = t
	s.ready++
}

// Leave ends the member's turns. What it has written and sent so far is still taken.
func (t *Seat[M]) Leave() {
	t.setDeadline(Never)
	t.shard = nil
}

// Write adds a write to the batch, during the member's turn.
func (t *Seat[M]) Write(w logmanager.Write) { t.shard.writes.Add(t.member, w) }

// Send adds messages to the lists of their addresses, during the member's turn. Those to a peer
// without a known address are dropped.
func (t *Seat[M]) Send(msgs []raft.Message, peers Addresses) { t.shard.outbox.add(msgs, peers) }

// Deadline returns when the next turn is due. That is in the past while members are ready.
func (s *Shard[M]) Deadline() time.Duration {
	switch {
	case s.first != nil:
		return s.first.since
	case len(s.deadlines) > 0:
		return s.deadlines[0].deadline
	}
	return Never
}

// Turn serves the members that were woken, then those whose deadline has come; each at most once.
// It returns how many it served, and the longest time that one of them had waited.
func (s *Shard[M]) Turn(now time.Duration) (served int, waited time.Duration) {
	for len(s.deadlines) > 0 && s.deadlines[0].deadline <= now {
		t := s.deadlines[0].seat
		t.Wake(t.deadline)
		t.setDeadline(Never)
	}
	if s.first != nil {
		s.first.Footprint.Load()
	}
	for range min(s.ready, maxTurn) {
		t := s.dequeue()
		if next := s.first; next != nil {
			next.Footprint.Load()
			prefetch.Value(next.next)
		}
		if t.shard == nil {
			continue
		}
		served, waited = served+1, max(waited, now-t.since)
		deadline, err := s.serve(t.member)
		if err != nil {
			t.Leave()
			t.member.Left(err)
			continue
		}
		t.setDeadline(max(deadline, now))
	}
	return served, waited
}

func (s *Shard[M]) dequeue() *Seat[M] {
	t := s.first
	s.first, t.next, t.queued = t.next, nil, false
	if s.ready--; s.ready == 0 {
		s.last = nil
	}
	return t
}

func (s *Shard[M]) serve(m M) (deadline time.Duration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = apply.Recovered("the loop", r)
			s.out = core.Output{} // the member may still refer to it
		}
	}()
	return m.Turn(&s.out)
}

// HasWrites reports whether [Shard.TakeWrites] would take any.
func (s *Shard[M]) HasWrites() bool { return len(s.writes.Writes) > 0 }

// TakeWrites moves the writes since the last call to the end of b.
func (s *Shard[M]) TakeWrites(b *Batch[M]) { b.Take(&s.writes) }

// TakeMessages calls send once for each address that has messages. It must not keep the slice.
func (s *Shard[M]) TakeMessages(send func(addr string, msgs []raft.Message)) { s.outbox.take(send) }

func (t *Seat[M]) setDeadline(at time.Duration) {
	before := t.deadline
	if t.shard == nil || at == before {
		return
	}
	t.deadline = at
	switch h := &t.shard.deadlines; {
	case before == Never:
		heap.Push(h, t)
	case at == Never:
		heap.Remove(h, t.position)
	default:
		(*h)[t.position].deadline = at
		heap.Fix(h, t.position)
	}
}
