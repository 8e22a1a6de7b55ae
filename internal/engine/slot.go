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

// Member is a member of a Raft group, as the engine sees it. Its Turn method must not block. Its Left method may block,
// because Left is called in a goroutine of its own, after the member's last write was queued.
type Member interface {
	shard.Member
	// Fetched delivers the result of [Slot.Fetch]. It may be called from any goroutine.
	Fetched(f core.Fetch, entries []raft.Entry, err error)
	// AwaitsWritten reports whether the member must be woken when a write becomes durable. If not, the member learns of
	// the write from [Slot.Written] in its next turn. It may be called from any goroutine.
	AwaitsWritten() bool
	// Fail makes the member stop with an error. It may be called from any goroutine.
	Fail(err error)
}

// Slot is a member's handle to the engine. Any goroutine may call Wake and Serve. The other methods may be called only
// during the member's turn.
type Slot struct {
	member  Member
	group   raft.GroupID
	loop    *loop
	seat    *shard.Seat[shardMember]
	woken   atomic.Bool   // the member was woken, and its turn has not begun yet
	written atomic.Uint64 // the value that Written returns next
}

// Add registers the member of a group with the engine. The member gets no turn before it is woken.
func (e *Engine) Add(group raft.GroupID, m Member) *Slot {
	s := &Slot{member: m, group: group, loop: e.loops[e.added.Add(1)%uint32(len(e.loops))]}
	s.seat = s.loop.shard.Add(shardMember{s})
	return s
}

// Wake schedules a turn of the member that begins after this call.
func (s *Slot) Wake() {
	if !s.woken.Load() && !s.woken.Swap(true) {
		s.loop.enqueue(s)
	}
}

// Serve calls input, which must wake the member. If the shard was idle, the turn then runs in the calling goroutine,
// because waking another goroutine and its thread takes longer than a small turn. The caller must hold no lock that a
// turn needs.
func (s *Slot) Serve(input func()) {
	if s.loop.acquireIfIdle() {
		defer s.loop.turnAndRelease()
	}
	input()
}

// Write queues a write to the log. When the write is durable, the member is woken if its AwaitsWritten returns true.
func (s *Slot) Write(w logmanager.Write) {
	s.loop.engine.writer.room.reserve(w.Entries)
	s.seat.Write(w)
}

// Written returns the sequence number of the latest durable write, or 0 if no write has become durable since the last
// call.
func (s *Slot) Written() uint64 { return s.written.Swap(0) }

// Send sends messages at the end of the shard's turn.
func (s *Slot) Send(msgs []raft.Message, peers shard.Addresses) { s.seat.Send(msgs, peers) }

// Fetch starts reading entries from the log. The result is passed to the member's Fetched method.
func (s *Slot) Fetch(f core.Fetch) { s.loop.engine.reader.add(fetch{s, f}) }

// Footprint resets the list of memory to prefetch before the member's next turn, and returns it for the member to fill.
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
