package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Followers learn the commit index from the next entries. If none come, it is announced in a
// message of its own:
//
//   - To an idle follower once the leader has applied the entries. By then the callers that waited
//     for them may have proposed more, which makes the message needless.
//   - To every follower after announceAfter, also if its acknowledgement is still on its way: for a
//     member that is far from the majority, that would be a second round trip.

// announceAfter is how long a new commit index may wait for entries that carry it.
const announceAfter = time.Millisecond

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
		if ok {
			c.send(p.ID, &message.Heartbeat{Commit: i})
		}
	}
}
