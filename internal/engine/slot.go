package engine

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member is a Raft group member that the engine runs. Turn runs in the event loop, and must not block. Left, the
// shutdown hook, may block: it runs in a new goroutine after the last log write is queued.
type Member interface {
	shard.Member
	// Fetched delivers the log entries that the member requested with [Slot.Fetch]. It may be called from any
	// goroutine.
	Fetched(f core.Fetch, entries []raft.Entry, err error)
	// AwaitsWritten reports whether the member must be woken when a log write becomes durable. If not, the member finds
	// out from [Slot.Written] when it next runs. AwaitsWritten may be called from any goroutine.
	AwaitsWritten() bool
	// Fail makes the member stop with an error. It may be called from any goroutine.
	Fail(err error)
}

// Slot is a member's handle to the engine. Any goroutine may call Wake and Serve. The other methods may be called only
// while the event loop is running the member.
type Slot struct {
	member Member
	group  raft.GroupID
	loop   *loop
	seat   *shard.Seat[shardMember]
	// woken is true if the member is scheduled to run, but has not started yet.
	woken atomic.Bool
	// written is the sequence number of the member's latest durable log write. Slot.Written resets it to 0.
	written atomic.Uint64
}

// Add registers the member of a group with the engine. The member does not run until [Slot.Wake] is called.
func (e *Engine) Add(group raft.GroupID, m Member) *Slot {
	s := &Slot{member: m, group: group, loop: e.loops[e.added.Add(1)%uint32(len(e.loops))]}
	s.seat = s.loop.shard.Add(shardMember{s})
	return s
}

// Wake schedules the member to run in its event loop. If the member is running now, it will run once more.
func (s *Slot) Wake() {
	if !s.woken.Load() && !s.woken.Swap(true) {
		s.loop.enqueue(s)
	}
}

// Serve calls input(), which must wake the member. If the event loop is idle, Serve runs one iteration itself, to save
// a goroutine switch. The caller must not hold any lock that the event loop needs.
func (s *Slot) Serve(input func()) {
	if s.loop.acquireIfIdle() {
		defer s.loop.turnAndRelease()
	}
	input()
}

// Write queues a write to the log. When the write is durable, the engine wakes the member if the member wants that (see
// [Member].AwaitsWritten).
func (s *Slot) Write(w logmanager.Write) {
	s.loop.engine.writer.room.reserve(w.Entries)
	s.seat.Write(w)
}

// Written returns the sequence number of the latest durable write, or 0 if no write has become durable since the last
// call.
func (s *Slot) Written() uint64 { return s.written.Swap(0) }

// Send queues messages, which are sent at the end of the current event loop iteration.
func (s *Slot) Send(msgs []raft.Message, peers shard.Addresses) { s.seat.Send(msgs, peers) }

// Fetch starts reading entries from the log. The result is passed to the member's Fetched method. The budget, if
// not nil, is charged while the read runs, and may shorten it.
func (s *Slot) Fetch(f core.Fetch, budget *Budget) { s.loop.engine.reader.add(fetch{s, f, budget}) }

// Footprint returns a list for the member to fill with the memory that it uses most. That memory is prefetched into the
// CPU cache before the member next runs. Each call resets the list.
func (s *Slot) Footprint() *prefetch.List {
	l := &s.seat.Footprint
	l.Reset()
	prefetch.Add(l, s)
	return l
}

// shardMember adapts a Slot to the shard.Member interface.
type shardMember struct{ *Slot }

// Turn implements shard.Member.
func (s shardMember) Turn(out *core.Output) (time.Duration, error) {
	s.woken.Store(false)
	return s.member.Turn(out)
}

// Left implements shard.Member.
func (s shardMember) Left(err error) {
	s.loop.queueWrites()
	go s.member.Left(err)
}
