package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A member that appears at another address may be a copy, and the original may still exist. Both
// have the listed incarnation, so each could complete a majority. After a move the two must differ:
//
//  1. The configuration that changes an address notes the member as moved.
//  2. The directory that is sent that configuration, and learns that it is committed, takes a
//     successor of its number. The other copy is not sent the log any longer.
//  3. The leader lists the successor, and drops the note. The other copy now counts as a replaced
//     disk.
//
// A successor counts wherever its predecessor is listed ([raft.Configuration.Counts]), so the
// member has its vote at every moment, whoever fails in between. It is the same server, with the
// log up to the move, so step 3 needs no configuration that lists neither number. The note stays
// until then, for a member that is down, and for a learner until it is a voter.

// noteMoves notes in the next configuration whose directory has yet to take a successor.
func (c *Core) noteMoves(before, next *raft.Configuration) {
	next.Moved = nil
	if next.Life == 0 || c.portable() || slices.ContainsFunc(next.Members(), c.countsNoSuccessors) {
		return
	}
	for _, p := range next.Members() {
		old, stays := before.Peer(p.ID)
		was, is := before.Incarnation(p.ID), next.Incarnation(p.ID)
		pending := slices.Contains(before.Moved, p.ID) && !message.Succeeds(is, was)
		if stays && old.Addr != p.Addr || pending {
			next.Moved = append(next.Moved, p.ID)
		}
	}
}

// countsNoSuccessors reports whether a member is known to run a release that would take a successor
// for a replaced disk.
func (c *Core) countsNoSuccessors(p raft.Peer) bool {
	return (p.ID == c.o.ID || c.peerRevision(p.ID) != nil) && !c.understands(p.ID, envelope.Revision2)
}

// renewAfterMove gives this member's directory a successor of its number, if that is due. It never
// gets two steps ahead of a committed configuration, by which it would not count.
func (c *Core) renewAfterMove() {
	conf := c.configuration()
	if slices.Contains(conf.Moved, c.o.ID) && conf.Index <= c.box.Commit() &&
		conf.Incarnation(c.o.ID) == c.incarnation() && c.understands(c.leader, envelope.Revision2) {
		c.tail.SetIncarnation(message.Successor(c.incarnation(), c.rand.Uint32()))
		c.renewedSeq = c.tail.Seq()
	}
}

// sameDataDir reports whether a number is an earlier one, or its successor.
func sameDataDir(now, earlier uint64) bool {
	return now == earlier || message.Succeeds(now, earlier)
}
