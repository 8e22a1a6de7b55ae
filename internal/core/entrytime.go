package core

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/beat"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// State machines see the latest time in the log, so one entry from the future expires everything at
// once, and can't be taken back. A leader therefore does not simply trust its clock:
//
//   - Voters report their wall clocks with their votes, and in replies to heartbeats. The leader
//     uses its own clock only if that is close to the median, and otherwise the median.
//   - If the log is ahead all the same, the time of entries continues from there by the monotonic
//     clock, a little slower than real time, until the wall clocks have caught up.
//
// Both only change what a leader writes, so members of every release apply the same times.

const (
	// slewShare: while the log is ahead, its time loses one part in so many. What expires is then late
	// by a ninth, never early, and an error of an hour is gone after ten.
	slewShare = 10
)

// reading is what a clock showed at a monotonic time of this member.
type reading struct {
	shown time.Time
	at    time.Duration
}

// shows returns what that clock shows at a later time.
func (r reading) shows(now time.Duration) time.Time { return r.shown.Add(now - r.at) }

// groupClock is what a member knows of the time, apart from its own wall clock.
type groupClock struct {
	// peers are taken as read on arrival, so a slow message makes no clock seem ahead.
	peers map[raft.PeerID]reading
	log   reading // the time that the state machine has seen; zero: none
}

// maxSkew is how far apart two clocks may seem and both be right. Readings are up to an election
// timeout old.
func (c *Core) maxSkew() time.Duration { return time.Second + c.o.ElectionTimeout }

// AppliedTime reports the latest time that the state machine has seen, be it in an entry, a
// snapshot or a backup.
func (c *Core) AppliedTime(now time.Duration, t time.Time) {
	c.advance(now)
	if t.After(c.earliestTime()) {
		c.groupClock.log = reading{t, now}
	}
}

// earliestTime returns the time that a new entry has at least; zero: any.
func (c *Core) earliestTime() time.Time {
	log := c.groupClock.log
	if log.shown.IsZero() {
		return time.Time{}
	}
	return log.shows(c.now - (c.now-log.at)/slewShare)
}

// reportWallClock adds this member's wall clock to the messages that carry it.
func (c *Core) reportWallClock(body raft.Body) {
	if c.steadyOffset == 0 || c.o.Revision0 { // in the first case it was never set
		return
	}
	switch b := body.(type) {
	case *message.RequestVoteReply:
		b.Wall = raft.EncodeTime(c.wallTime())
	case *message.HeartbeatReply:
		if b.Round != 0 {
			b.Wall = raft.EncodeTime(c.wallTime())
		}
	}
}

// learnWallClock keeps the clock that a message reports. It is called before a vote is counted,
// because the first entry of a term has a time, too.
func (c *Core) learnWallClock(m *raft.Message) {
	switch b := m.Body.(type) {
	case *message.RequestVoteReply:
		if c.leading == nil && c.configuration().IsVoter(m.From) {
			c.keepReading(m.From, b.Wall)
		}
	case *message.HeartbeatReply:
		_, known := c.groupClock.peers[m.From]
		late := c.now-time.Duration(b.Round) > c.o.ElectionTimeout
		if b.Round != 0 && c.peer(m.From) != nil && (!late || !known) {
			c.keepReading(m.From, b.Wall)
		}
	}
}

// keepReading replaces a peer's reading. Old ones are only dropped when a voter gives a new one: a
// leader that was paused must not be left alone with its own clock.
func (c *Core) keepReading(from raft.PeerID, wall uint64) {
	g := &c.groupClock
	if c.alone() || c.configuration().IsVoter(from) {
		maps.DeleteFunc(g.peers, func(_ raft.PeerID, r reading) bool {
			return c.now-r.at > c.times.clockMemory
		})
	}
	if shown, _ := raft.DecodeTime(wall); !shown.IsZero() {
		if g.peers == nil {
			g.peers = map[raft.PeerID]reading{}
		}
		g.peers[from] = reading{shown, c.now}
	}
}

// keepBeatReading replaces a peer's reading by that of its last beat.
func (c *Core) keepBeatReading(from raft.PeerID, link *beat.Link) {
	if shown, _ := raft.DecodeTime(link.Wall); !shown.IsZero() {
		c.keepReading(from, raft.EncodeTime(reading{shown, link.HeardAt}.shows(c.now)))
	}
}

// agreedTime returns the median of the voters' clocks, as far as they are known. Of two in the
// middle it takes the later only if that continues the time of the log: a time that is too early
// can be corrected.
func (c *Core) agreedTime() time.Time {
	var stack [9]time.Time
	clocks := append(stack[:0], c.wallTime())
	for id, r := range c.groupClock.peers { // order: they are sorted below
		if c.configuration().IsVoter(id) {
			clocks = append(clocks, r.shows(c.now))
		}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	earlier, later := clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
	if later.Sub(c.groupClock.log.shows(c.now)) <= c.maxSkew() {
		return later
	}
	return earlier
}

// skew returns how far a member's clock is ahead of the agreed time; 0: it is close, or unknown.
func (c *Core) skew(id raft.PeerID, agreed time.Time) time.Duration {
	r, known := c.groupClock.peers[id]
	if id == c.o.ID {
		r, known = reading{c.wallTime(), c.now}, true
	}
	if d := r.shows(c.now).Sub(agreed); known && d.Abs() > c.maxSkew() {
		return d
	}
	return 0
}

// timeAhead returns how far the time of entries is ahead of the agreed time; 0: it is close.
func (c *Core) timeAhead(agreed time.Time) time.Duration {
	if d := c.earliestTime().Sub(agreed); d > c.maxSkew() && !c.o.Foreign {
		return d
	}
	return 0
}

// entryTime returns the time of the entries that this leader appends now. It always has an encoded
// form, so that all their frames have a [raft.FrameHead]. In a group with foreign members entries
// have none, because it would not reach those members.
func (c *Core) entryTime() time.Time {
	if c.o.Foreign {
		return time.Time{}
	}
	at := c.wallTime()
	if agreed := c.agreedTime(); c.skew(c.o.ID, agreed) != 0 {
		at = agreed
	}
	if earliest := c.earliestTime(); at.Before(earliest) {
		at = earliest
	}
	at, _ = raft.DecodeTime(max(raft.EncodeTime(at), 1))
	return at
}
