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

// Member is what an engine runs. Its Turn must not block. Left may: it gets a goroutine of its own,
// after the member's last write was queued.
type Member interface {
	shard.Member
	// Fetched answers [Slot.Fetch], from any goroutine.
	Fetched(f core.Fetch, entries []raft.Entry, err error)
	// AwaitsWritten reports, to any goroutine, whether a write that has become durable is worth a
	// turn. If not, [Slot.Written] reports it in the next one.
	AwaitsWritten() bool
	// Fail says, from any goroutine, that the member must end.
	Fail(err error)
}

// Slot is the place of a member in an engine. Any goroutine may call Wake. The other methods are
// for the member's turn.
type Slot struct {
	member  Member
	group   raft.GroupID
	loop    *loop
	seat    *shard.Seat[seated]
	woken   atomic.Bool   // and its turn has not begun
	written atomic.Uint64 // see Written
}

// Add gives a slot to the member of a group. It gets no turn before it is woken.
func (e *Engine) Add(group raft.GroupID, m Member) *Slot {
	s := &Slot{member: m, group: group, loop: e.loops[e.added.Add(1)%uint32(len(e.loops))]}
	s.seat = s.loop.shard.Add(seated{s})
	return s
}

// Wake gets the member a turn that begins after this call.
func (s *Slot) Wake() {
	if !s.woken.Load() && !s.woken.Swap(true) {
		s.loop.enqueue(s)
	}
}

// Serve calls input, which wakes the member. If the shard was idle, the turn then runs in this
// goroutine: waking another one, and with it a thread, takes longer than a small turn does. The
// caller must hold no lock that a turn needs.
func (s *Slot) Serve(input func()) {
	if s.loop.borrow() {
		defer s.loop.turnAndRelease()
	}
	input()
}

// Write appends to the log. The member is woken when that is durable, if it awaits that.
func (s *Slot) Write(w logmanager.Write) {
	s.loop.engine.writer.room.reserve(w.Entries)
	s.seat.Write(w)
}

// Written returns the number of the last write that has become durable since the last call; 0: none
// has.
func (s *Slot) Written() uint64 { return s.written.Swap(0) }

// Send sends messages at the end of the shard's turn.
func (s *Slot) Send(msgs []raft.Message, peers shard.Addresses) { s.seat.Send(msgs, peers) }

// Fetch reads old entries of the log.
func (s *Slot) Fetch(f core.Fetch) { s.loop.engine.reader.add(fetch{s, f}) }

// Footprint empties the list of the memory that is loaded ahead of the member's next turn, and
// returns it for the member to fill.
func (s *Slot) Footprint() *prefetch.List {
	l := &s.seat.Footprint
	l.Reset()
	prefetch.Add(l, s)
	return l
}

// seated is a slot as its shard sees it.
type seated struct{ *Slot }

// Turn implements shard.Member.
func (s seated) Turn(out *core.Output) (time.Duration, error) {
	s.woken.Store(false)
	return s.member.Turn(out)
}

// Left implements shard.Member.
func (s seated) Left(err error) {
	s.loop.queueWrites()
	go s.member.Left(err)
}
