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

// Never is the deadline of a member or shard that has no timeout pending, and runs only when it is woken.
const Never time.Duration = math.MaxInt64

// maxTurn limits how many members run in one iteration of the event loop. Messages are sent only at the end of an
// iteration, so this bounds their delay.
const maxTurn = 256

// Member is a member of a Raft group that a [Shard] can schedule. It keeps its own queue of inputs.
type Member interface {
	// Turn processes the member's inputs and timeouts, dispatches its output, and returns its next deadline. The
	// argument is scratch space that all members share.
	//
	// Turn must read the clock after it has taken its inputs. Otherwise a heartbeat could seem to arrive before it was
	// sent, and a follower would consider the leader's lease expired too early.
	Turn(out *core.Output) (deadline time.Duration, err error)
	// Left is called when the member was removed from the shard, because Turn returned err or panicked.
	Left(err error)
}

// Shard schedules a set of members on one event loop. The zero value has no members.
type Shard[M Member] struct {
	first, last *Seat[M] // the queue of members that are ready to run
	// ready is the number of members that are queued to run.
	ready     int
	deadlines deadlines[M]

	out    core.Output
	writes Batch[M]
	outbox outbox
}

// Seat is a member's handle to its shard, and holds its scheduling state.
type Seat[M Member] struct {
	// shard is nil once the member has been removed from its shard.
	shard  *Shard[M]
	member M

	// queued is true while the member is in the shard's run queue.
	queued bool
	// since is when the member became ready to run.
	since time.Duration
	next  *Seat[M]

	deadline time.Duration
	// position is the member's index in the heap Shard.deadlines. It is invalid while the member has no deadline.
	position int

	// Footprint lists the memory to prefetch into the CPU cache before the member runs. The member may change it from
	// its Turn method.
	Footprint prefetch.List
}

// Add returns the scheduling handle for a new member, which does not run until it is woken. Add does not modify the
// shard, so any goroutine may call it.
func (s *Shard[M]) Add(m M) *Seat[M] { return &Seat[M]{shard: s, member: m, deadline: Never} }

// Wake queues the member to run, unless it is already queued or was removed. The argument is when its input arrived.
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

// Write adds a log write to the shard's current batch. Call it only from the member's Turn method.
func (t *Seat[M]) Write(w logmanager.Write) { t.shard.writes.Add(t.member, w) }

// Send queues messages by destination, and drops those to a peer without a known address. Call it only from the
// member's Turn method.
func (t *Seat[M]) Send(msgs []raft.Message, peers Addresses) { t.shard.outbox.add(msgs, peers) }

// Deadline returns when [Shard.Turn] must next be called. The time is in the past while members are waiting to run.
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
	s.ready--
	if s.ready == 0 {
		s.last = nil
	}
	return t
}

func (s *Shard[M]) serve(m M) (deadline time.Duration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = apply.Recovered("the loop", r)
			// Replace the shared output buffers, because the member that panicked may still refer to them.
			s.out = core.Output{}
		}
	}()
	return m.Turn(&s.out)
}

// HasWrites reports whether any writes are waiting for [Shard.TakeWrites].
func (s *Shard[M]) HasWrites() bool { return len(s.writes.Writes) > 0 }

// TakeWrites moves the shard's pending log writes to the end of b.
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
