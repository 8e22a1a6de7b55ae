package core

import (
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// A member whose disk is nearly full stops taking commands while there is still room for what keeps
// the group together: votes, and the configuration entry that begins a leader's term. So the group
// keeps a leader, which serves reads even if all disks are full. It takes commands again once there
// is space.
//
// A member on a shared log does the same when too many of its entries can't be compacted: see the
// backlog, in the second half of this file.
//
// Without this a failed write would stop the member, and since all members store the same log, all
// of them would stop at about the same time.
//
// It changes three decisions of the paper: a leader refuses a command unless a quorum has room for
// it, a follower may store only the first entries of a message, and compaction keeps nothing for
// slow followers.

const (
	// reserveBytes is the room in the log that no command may use. An election takes some hundred
	// bytes, a configuration of many members some thousand.
	reserveBytes = 256 << 10
	// lowBytes is the room below which a leader takes no commands. Followers still have room for those
	// in flight, without which a new leader could not commit its first entry. It is less than the
	// smallest segment that is made ahead of time.
	lowBytes = 3 * reserveBytes
)

// room is how much more this member's log can take.
type room struct {
	reported   int64 // by the store, after the writes that were durable then
	backlogged bool  // the backlog is beyond its limit, see checkBacklog
	left       int64 // what was reported, or none while backlogged
	unwritten  int64 // bytes of entries that are not durable yet
	gathered   int64 // the part of unwritten that is in no write yet
	wanted     int64 // size of a command that was refused, until there is room for it; 0: none
}

func newRoom() room { return room{reported: math.MaxInt64, left: math.MaxInt64} }

// countAppended counts entries that were appended to the log.
func (r *room) countAppended(entries []raft.Entry) {
	for i := range entries {
		r.gathered += int64(entries[i].FrameBytes())
		r.unwritten += int64(entries[i].FrameBytes())
	}
}

// takeGathered returns the bytes of entries in a write that begins now.
func (r *room) takeGathered() (bytes int64) {
	bytes, r.gathered = r.gathered, 0
	return bytes
}

// full reports whether the log is about to be full, or had no room for a command.
func (r *room) full() bool { return r.left < lowBytes+r.wanted }

// Full reports whether members take no commands with that much room.
func Full(room int64) bool { return room < lowBytes }

// fits reports whether the log has room for that many bytes, and for keep more.
func (r *room) fits(bytes, keep int64) bool { return r.left-r.unwritten-keep >= bytes }

// refuses reports whether a command of the leader was refused, and would be now.
func (r *room) refuses() bool { return r.wanted > 0 && !r.fits(r.wanted, reserveBytes) }

// noteRefusal records that a leader had no room for a command, unless there is once the writes in
// flight are done.
func (r *room) noteRefusal(bytes int64) {
	if r.left < lowBytes+bytes {
		r.wanted = bytes
	}
}

// setLeft records the room that the store reports.
func (r *room) setLeft(left int64) {
	if r.reported, r.left = left, left; r.backlogged {
		r.left = 0
	}
	if r.left >= lowBytes+r.wanted {
		r.wanted = 0
	}
}

// Room reports how many bytes of entries the store can still take after the last write that
// [Core.Written] has reported. Until it is called there is no limit.
func (c *Core) Room(now time.Duration, bytes int64) {
	c.advance(now)
	c.room.setLeft(bytes)
	if c.room.full() {
		c.compact() // nothing is kept for convenience any longer
	}
}

// DiskFull reports whether the log has no room for commands.
func (c *Core) DiskFull() bool { return c.room.full() }

// roomFor reports whether this leader and a quorum have room for a command of that size. A command
// that only the leader has room for would never be committed.
func (c *Core) roomFor(bytes int) bool {
	if !c.room.fits(int64(raft.FrameHead+bytes), lowBytes) {
		return false
	}
	if !slices.ContainsFunc(c.leading.peers, func(p *follower) bool { return p.DiskFull }) {
		return true
	}
	conf := c.configuration()
	return ballotbox.Agreed(conf, func(id raft.PeerID) bool {
		p := c.peer(id)
		return id == c.o.ID ||
			p != nil && c.voteStatus(p.ID) == counts && !p.DiskFull &&
				c.now-p.LastReply < c.o.ElectionTimeout
	})
}

// fitting returns the first entries, up to one that this follower has no room for.
func (c *Core) fitting(entries []raft.Entry) []raft.Entry {
	bytes := int64(0)
	for i := range entries {
		bytes += int64(entries[i].FrameBytes())
		if isCommand(&entries[i]) && !c.room.fits(bytes, reserveBytes) {
			return entries[:i]
		}
	}
	return entries
}

// beforeCommands returns the entries before the first command: a follower without room takes only
// these.
func beforeCommands(entries []raft.Entry) []raft.Entry {
	for i := range entries {
		if isCommand(&entries[i]) {
			return entries[:i]
		}
	}
	return entries
}

func isCommand(e *raft.Entry) bool {
	return e.Kind == raft.EntryCommand || e.Kind == raft.EntryRestore || e.Kind == raft.EntrySession
}

// The backlog: committed entries that can't be compacted yet. Entries leave the log only once they
// are applied, and covered by a snapshot. If the state machine hangs, or fails to save, they pile
// up. In a log that many groups share, one group would then fill the disk of all. So there such a
// member has a bound, beyond which it acts as if its own disk were full: it takes no commands,
// votes, and hands leadership over.

// backlogLimit returns how many bytes of committed entries may wait for the state machine, or for a
// snapshot that it has begun; 0: any number.
func (c *Core) backlogLimit() int64 {
	if !c.o.BoundsBacklog || c.o.CatchUpBytes <= 0 {
		return 0
	}
	limit := max(c.o.CatchUpBytes, c.o.MaxPendingBytes) // a healthy leader may have that much
	if c.o.CatchUpScales {
		limit = max(limit, c.snapshot.Bytes, c.installing.Meta.Bytes)
	}
	return limit
}

// Unsaved reports whether a snapshot is being taken, or the last attempt has failed.
func (c *Core) Unsaved(now time.Duration, unsaved bool) {
	c.advance(now)
	if !unsaved {
		c.unsavedFrom = 0
	} else if c.unsavedFrom == 0 {
		c.unsavedFrom = c.applied
	}
}

// backlogFrom returns the entry after which the backlog begins.
func (c *Core) backlogFrom() raft.Index {
	if c.unsavedFrom != 0 {
		return c.unsavedFrom
	}
	return c.applied
}

// checkBacklog takes the member's room away when the backlog is beyond its limit, and gives it back
// at half of that.
func (c *Core) checkBacklog() {
	from, commit, limit := c.backlogFrom(), c.box.Commit(), c.backlogLimit()
	if c.room.backlogged {
		limit /= 2
	}
	over := limit > 0 && from < commit && c.tail.Trailing(commit, limit) > from
	if over == c.room.backlogged {
		return
	}
	c.room.backlogged = over
	c.room.setLeft(c.room.reported)
	if over && c.unsavedFrom != 0 && !c.saving {
		c.saveAgain() // no schedule may be set that would repeat the failed one
	}
}

// hangsAtBound reports whether the backlog is at its limit because the state machine hangs. To
// install a snapshot would then only empty the log for the next backlog.
func (c *Core) hangsAtBound() bool {
	return c.room.backlogged && c.applyStalled(c.times.applyStall)
}

// Backlogged reports whether the log takes no commands because the backlog is beyond its limit.
func (c *Core) Backlogged() bool { return c.room.backlogged }

// Shed drops the trailing entries once, and those kept for older snapshots, because a shared log
// needs the space. Entries stay only for followers that are catching up right now.
func (c *Core) Shed(now time.Duration) {
	c.advance(now)
	to := min(c.Covered(), c.tail.Durable(), c.applied)
	for _, p := range c.peers() {
		if p.State != replicator.Snapshot && now-p.LastReply < c.o.ElectionTimeout {
			to = min(to, p.Match)
		}
	}
	if to = c.keepForInstalls(to, to); to >= c.tail.First() {
		c.tail.Compact(to)
	}
}
