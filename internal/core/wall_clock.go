package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/clock"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file uses the wall clock to timestamp entries, and to detect that the machine was suspended. The rules are in
// package clock, and change no decision of the Raft paper.
//
// Voters report their clocks in their replies. Otherwise a leader with a wrong clock could irreversibly write a time
// far in the future.
//
// A clock jump ends the leader's lease, so that the lease can't outlive a suspension.

// SetWallClock tells the core the wall clock time at the monotonic time now. Call it before the other inputs in each
// iteration of the member's event loop. If the wall clock has jumped, the machine may have been suspended, so the lease
// and the staleness bound for reads are discarded.
func (c *Core) SetWallClock(now time.Duration, wall time.Time) {
	c.advance(now)
	if !c.wall.Set(now, wall) {
		return
	}
	c.fresh = Fresh{}
	if c.leading != nil {
		c.releaseLease()
	}
}

// ClockTolerance returns how far the wall clock may drift from the monotonic clock before a lease counts as lost; see
// [clock.Wall.Tolerance].
func (c *Core) ClockTolerance() time.Duration { return c.wall.Tolerance() }

// AppliedTime tells the core the latest timestamp that the state machine has applied, from an entry, a snapshot or a
// backup.
func (c *Core) AppliedTime(now time.Duration, t time.Time) {
	c.advance(now)
	c.clocks.Applied(now, t)
}

func (c *Core) agreedTime() clock.Agreement {
	return c.clocks.Agreement(c.now, c.wall.Shows(c.now), c.configuration(), c.o.ElectionTimeout)
}

// entryTime returns the timestamp for new entries. It is zero if timestamps would not reach all members.
func (c *Core) entryTime() time.Time {
	if !c.can(roster.EntryTimes) {
		return time.Time{}
	}
	agreed := c.agreedTime()
	return agreed.EntryTime()
}

// reportWallClock adds this member's wall clock time to an outgoing vote reply or heartbeat reply.
func (c *Core) reportWallClock(body raft.Body) {
	if c.wall.OffsetSinceJump() == 0 || !c.can(roster.EntryTimes) {
		return
	}
	switch b := body.(type) {
	case *message.RequestVoteReply:
		b.Wall = raft.EncodeTime(c.wall.Shows(c.now))
	case *message.HeartbeatReply:
		if b.Round != 0 {
			b.Wall = raft.EncodeTime(c.wall.Shows(c.now))
		}
	}
}

// learnWallClock stores the sender's wall clock time from m. It must run before a vote in m is counted. That vote may
// make this member the leader, which needs the voters' clocks to timestamp its first entry.
func (c *Core) learnWallClock(m *raft.Message) {
	switch b := m.Body.(type) {
	case *message.RequestVoteReply:
		if c.leading == nil && c.configuration().IsVoter(m.From) {
			c.keepReading(m.From, b.Wall)
		}
	case *message.HeartbeatReply:
		late := c.now-time.Duration(b.Round) > c.o.ElectionTimeout
		if b.Round != 0 && c.peer(m.From) != nil && (!late || !c.clocks.Knows(m.From)) {
			c.keepReading(m.From, b.Wall)
		}
	}
}

// keepReading stores the wall clock time that a peer has reported. Old readings expire here rather than on a timer, so
// that a leader still has readings to check its clock against after a long pause.
func (c *Core) keepReading(from raft.PeerID, wall uint64) {
	if c.alone() || c.configuration().IsVoter(from) {
		c.clocks.Forget(c.now - c.times.clockMemory)
	}
	c.clocks.Read(c.now, from, wall)
}

// keepHostReading stores a peer's wall clock time, estimated from the last process-level heartbeat.
func (c *Core) keepHostReading(from raft.PeerID, link *liveness.Link) {
	if shown, _ := raft.DecodeTime(link.Wall); !shown.IsZero() {
		c.keepReading(from, raft.EncodeTime(shown.Add(c.now-link.HeardAt)))
	}
}
