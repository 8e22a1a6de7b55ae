package core

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// If its newest snapshot is damaged, a member may have to start without part of its state: the log
// no longer has the entries that only that snapshot covers. Until it has installed the leader's
// snapshot it follows and votes, but does not lead and applies nothing.
//
// It may vote and acknowledge entries, because neither rests on the state machine. Term and vote
// are in the hard state, which is intact. The entries that it acknowledged are in its log, or were
// compacted, and then they are committed. So it refuses the same candidates as before (§5.4.1), and
// a quorum with it holds the same entries as before. If the log had still to be reset to the
// damaged snapshot, nothing after that snapshot was acknowledged.
//
// It does not lead, because it could neither answer reads nor offer a snapshot to a follower that
// needs one. But its log may be the longest, and its vote needed. Then it leads until another voter
// is up to date, takes no commands, and hands over (see standin.go).

// lacksState reports whether the log no longer has the next entry that the state machine needs.
func (c *Core) lacksState() bool { return c.dispatched+1 < c.tail.First() }

// suppliesState reports whether a snapshot up to i has the state that this member lacks.
func (c *Core) suppliesState(i raft.Index) bool { return c.lacksState() && i+1 >= c.tail.First() }

// start returns the snapshot that the log follows: the usable one or, if the log begins later, the
// damaged one, of which the last entry and the configuration are still known.
func (o *Options) start(s *logmanager.Stored, usable raft.SnapshotMeta) raft.SnapshotMeta {
	if s.Base.Index <= usable.Last.Index {
		return usable
	}
	if o.Damaged.Last.Index >= s.Base.Index {
		return o.Damaged
	}
	newest := usable.Configuration
	if o.Damaged.Configuration.Index > newest.Index {
		newest = o.Damaged.Configuration
	}
	return raft.SnapshotMeta{Last: s.Base, Configuration: newest}
}

// errStateLost is for a member that no other member can help.
func errStateLost(usable, first raft.Index, damaged raft.SnapshotMeta) error {
	what, repair := "the newest snapshot", "the snapshot back from a copy of the directory"
	if damaged.Mark {
		what, repair = "the state of the state machine", "the data of the state machine back"
	}
	return fmt.Errorf("%w: %s is damaged or missing, and this is the group's only voter: its state "+
		"is lost after entry %d, and the log begins with entry %d; put %s, or create a new group from "+
		"a backup", raft.ErrCorrupt, what, usable, first, repair)
}

// askForState asks the leader for a snapshot that has the state which this member lacks. It asks
// with each heartbeat until it installs one of this leader: an earlier one may be gone for good.
func (c *Core) askForState() {
	if c.lacksState() && c.installing.From != c.leader && c.leader != "" {
		term, _ := c.tail.TermAt(c.tail.First() - 1)
		c.send(c.leader, &message.InstallSnapshotReply{
			Failed: true, Last: raft.LogID{Term: term, Index: c.tail.First() - 1},
		})
	}
}

// offerSnapshot answers a follower that has the log but lacks state up to i. If the newest snapshot
// does not cover that, this member takes another one, and the follower asks again. It takes one
// only now and then: a peer that lies must not keep it busy with snapshots.
func (c *Core) offerSnapshot(to raft.PeerID, i raft.Index) {
	switch i = max(i, c.firstToOffer()); {
	case c.snapshot.Last.Index >= i:
		c.send(to, &message.InstallSnapshot{Meta: c.snapshot})
	case c.box.Commit() >= i:
		c.saveAgain()
	}
}

// saveAgain asks for a snapshot that followers can install.
func (c *Core) saveAgain() {
	if c.now >= c.saveAgainAt && !c.lacksState() {
		c.out.Save, c.saveAgainAt = true, c.now+c.times.saveAgain
	}
}
