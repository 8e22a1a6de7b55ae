package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Followers learn the commit index from the next entries. If none come, it is announced in a
// message of its own:
//
//   - To an idle follower once the leader has applied the entries. By then the callers that waited
//     for them may have proposed more, which makes the message needless.
//   - To every follower after announceAfter, also if its acknowledgement is still on its way: for a
//     member that is far from the majority, that would be a second round trip.
//   - In a Host, to every follower at once if writes come one by one. Waiting would cost a timer
//     and two turns, for entries that don't come.

// announceAfter is how long a new commit index may wait for entries that carry it.
const announceAfter = time.Millisecond

// sparseAfter is the pause between two commits from which on writes count as coming one by one.
const sparseAfter = 20 * announceAfter

// announcement is a commit index that all followers are to know at a time; zero: none.
type announcement struct {
	commit raft.Index
	at     time.Duration
}

// planAnnouncement is called when the commit index has risen.
func (c *Core) planAnnouncement() {
	if l := c.leading; l.announce.commit == 0 {
		l.announce = announcement{c.box.Commit(), l.committedAt + announceAfter}
	}
}

// announceCommit tells followers the commit index, unless entries have done so.
func (c *Core) announceCommit() {
	l, commit := c.leading, c.box.Commit()
	if l.announce.commit != 0 && l.rest.pause >= sparseAfter && commit == c.tail.Last().Index &&
		c.allRelyOnHosts() {
		c.announceAtOnce()
	}
	overdue, forIdle := raft.Index(0), min(c.applied, commit)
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
		// In revision 0, as in other libraries, the index is never beyond what was acknowledged.
		if !ok && overdue != 0 && c.understands(p.ID, envelope.Revision1) {
			i, ok = p.AnnounceOverdue(overdue, commit)
		}
		if ok && i > p.toldAhead {
			c.send(p.ID, &message.Heartbeat{Commit: i})
		}
	}
}

// announceAtOnce tells the commit index to the followers that were sent its entry, and only once: a
// member of a Host remembers an index that overtakes the entries.
func (c *Core) announceAtOnce() {
	l, commit := c.leading, c.box.Commit()
	l.announce = announcement{}
	for _, p := range l.peers {
		if p.support.live && p.State == replicator.Replicate && p.Next > commit {
			p.toldAhead = commit
			c.send(p.ID, &message.Heartbeat{Commit: commit})
		}
	}
}
