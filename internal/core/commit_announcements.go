package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file tells followers the commit index sooner than the next heartbeat would, with few messages. It changes no decision
// of the paper.
//
// Followers normally learn the commit index from the next AppendEntries. If there is none, the leader sends the index
// in a separate message:
//
//   - A follower with no entries in flight gets the message once the leader has applied the committed entries. The
//     delay lets clients propose more entries, which would carry the index instead.
//   - Every follower gets the message after announceAfter at the latest, even if it has not acknowledged the entries
//     yet. Waiting for the acknowledgement would cost a distant follower a second round trip.
//   - If writes are rare, followers in multi-group processes get it at once. More entries are unlikely, so waiting
//     would only cost a timer and two wake-ups.

// announceAfter is how long a leader waits to piggyback a new commit index on an AppendEntries, before it sends the
// index in a separate message.
const announceAfter = time.Millisecond

// Writes count as rare if commits are at least sparseAfter apart. The leader may then send a new commit index at once,
// instead of piggybacking it on the next entry.
const sparseAfter = 20 * announceAfter

// announcement is a commit index that all followers must be sent by a deadline. It is zero if none is pending.
type announcement struct {
	commit raft.Index
	at     time.Duration
}

// planAnnouncement schedules a message that tells followers the new commit index, unless one is scheduled already.
func (c *Core) planAnnouncement() {
	if l := c.leading; l.announce.commit == 0 {
		l.announce = announcement{c.log.Commit(), l.committedAt + announceAfter}
	}
}

// announceCommit sends the commit index to the followers that have not received it in an AppendEntries.
func (c *Core) announceCommit() {
	l, commit := c.leading, c.log.Commit()
	if l.announce.commit != 0 && l.deferral.pause >= sparseAfter && commit == c.log.Last().Index &&
		c.allRelyOnHosts() {
		c.announceAtOnce()
	}
	overdue, forIdle := raft.Index(0), min(c.log.Applied(), commit)
	if l.announce.commit != 0 && c.now >= l.announce.at {
		overdue, l.announce = l.announce.commit, announcement{}
		if overdue < commit {
			c.planAnnouncement()
		}
		forIdle = max(forIdle, overdue)
	}
	if c.now-l.committedAt >= announceAfter {
		forIdle = commit
	}
	for _, p := range l.peers {
		i, ok := p.AnnounceCommit(forIdle)
		// The commit index sent here may exceed the peer's match index.
		if !ok && overdue != 0 && c.can(roster.EarlyCommit) {
			i, ok = p.AnnounceOverdue(overdue, commit)
		}
		if ok && i > p.toldAhead {
			c.send(p.ID, &message.Heartbeat{Commit: i})
		}
	}
}

// announceAtOnce sends the commit index to followers without waiting for them to acknowledge the committed entry. The
// message may overtake the entry, so it goes only to followers that will remember the index until the entry arrives.
func (c *Core) announceAtOnce() {
	l, commit := c.leading, c.log.Commit()
	l.announce = announcement{}
	for _, p := range l.peers {
		if p.support.live && p.State() == replicator.Replicate && p.Next() > commit {
			p.toldAhead = commit
			c.send(p.ID, &message.Heartbeat{Commit: commit})
		}
	}
}
