// Package shard schedules the members of many groups on one event loop, and batches their output. In one iteration of
// the loop, called a turn, all groups share one write to the log, and one list of messages for each address.
//
// The package has no goroutine, clock or I/O. Its caller wakes the members that have input. After a wake, and at
// [Shard.Deadline], it calls:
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

// Never is the deadline of a member or shard that needs no turn until it is woken.
const Never time.Duration = math.MaxInt64

// maxTurn limits the number of members that run in one turn. It bounds how long the first member's messages wait.
const maxTurn = 256

// Member is a member of one group, with its inputs.
type Member interface {
	// Turn processes the member's inputs and timeouts, dispatches its output, and returns its next deadline. out is
	// scratch space that all members share. The member must read the clock itself, after it has taken its inputs,
	// because the lease promise in reply to a heartbeat must not start before that heartbeat was sent.
	Turn(out *core.Output) (deadline time.Duration, err error)
	// Left is called when the member was removed from the shard, because Turn returned err or panicked.
	Left(err error)
}

// Shard is a set of members. The zero value is empty.
type Shard[M Member] struct {
	first, last *Seat[M] // the queue of members that are ready to run
	ready       int      // the length of that queue
	deadlines   deadlines[M]

	out    core.Output
	writes Batch[M]
	outbox outbox
}

// Seat is a member's handle to its shard, and holds its scheduling state.
type Seat[M Member] struct {
	shard  *Shard[M] // nil once the member has left
	member M

	queued bool          // the seat is in the ready queue
	since  time.Duration // when the seat became ready
	next   *Seat[M]

	deadline time.Duration
	position int // the seat's index in Shard.deadlines, unless deadline is Never

	// Footprint lists the memory to prefetch before the member's turn. The member may change it during its turn.
	Footprint prefetch.List
}

// Add returns a seat for a new member, which gets no turn before it is woken. Add does not modify the shard, so any
// goroutine may call it.
func (s *Shard[M]) Add(m M) *Seat[M] { return &Seat[M]{shard: s, member: m, deadline: Never} }

// Wake queues the member for a turn, unless it is already queued or has left. since is when its input arrived.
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

// Leave removes the member from the shard. Its earlier writes and messages are still delivered.
func (t *Seat[M]) Leave() {
	t.setDeadline(Never)
	t.shard = nil
}

// Write adds a write to the batch, during the member's turn.
func (t *Seat[M]) Write(w logmanager.Write) { t.shard.writes.Add(t.member, w) }

// Send queues messages by destination, during the member's turn. Messages to a peer without a known address are
// dropped.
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

// Turn runs the members that were woken, and then those whose deadline has passed, each at most once. It returns how
// many members ran, and the longest time that any of them had waited.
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
			s.out = core.Output{} // the failed member may still refer to the old buffers
		}
	}()
	return m.Turn(&s.out)
}

// HasWrites reports whether any writes are waiting for [Shard.TakeWrites].
func (s *Shard[M]) HasWrites() bool { return len(s.writes.Writes) > 0 }

// TakeWrites moves the writes since the last call to the end of b.
func (s *Shard[M]) TakeWrites(b *Batch[M]) { b.Take(&s.writes) }

// TakeMessages calls send once for each address that has queued messages. send must not retain the slice.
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
