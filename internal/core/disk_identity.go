package core

import (
	"slices"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Disk identity notices a voter that comes back without its log, or with an older copy of it: its
// disk was replaced, a volume was not mounted, or a backup was put back.
//
// Such a voter has forgotten for whom it voted and what it acknowledged. If its vote still counted,
// entries that a quorum acknowledged could be lost.
//
// It changes who counts toward a quorum, for elections, commits and reads alike
// ([Core.voteStatus]). Each data directory has a random number, its incarnation
// ([raft.Incarnation]). A configuration lists the incarnation that counts for each voter, and the
// leader keeps that list up to date:
//
//   - A voter that answers with another incarnation than the listed one is taken off the list.
//   - A voter that is not listed, and has caught up, is listed with its present incarnation.
//
// This is safe. Two consecutive configurations have majorities over the same voters, which share
// one. No voter is listed with another incarnation in the very next configuration: first it is not
// listed at all. So the shared voter has the same data directory in both, and remembers. Docs:
// docs/internals/decisions/0010-incarnations.md.

// voteStatus says whether a quorum may depend on a peer. A voter loses its vote, and gets it back,
// in one of two ways:
//
//	counts -> mustRenew -> unlisted -> counts    after a rollback
//	counts ->              unlisted -> counts    after the loss of its data directory
type voteStatus uint8

const (
	nonVoter  voteStatus = iota
	counts               // the voter's incarnation is the one in the configuration
	unlisted             // the configuration has a different incarnation for the voter, or none
	mustRenew            // the voter's data directory was rolled back, and still has its old incarnation
)

// suspended reports whether the peer has lost its log, or a part of it, and is not trusted yet.
func (s voteStatus) suspended() bool { return s == unlisted || s == mustRenew }

// voteStatus returns whether the vote of a peer, or of this member, counts in the current configuration. A voter that
// has not replied yet is assumed to have the incarnation that the configuration records.
func (c *Core) voteStatus(id raft.PeerID) voteStatus {
	conf, p := c.configuration(), c.peer(id)
	incarnation := conf.Incarnation(id)
	switch {
	case p != nil && p.LostLog():
		return mustRenew
	case !conf.IsVoter(id):
		return nonVoter
	case id == c.o.ID:
		incarnation = c.incarnation()
	case p != nil && p.Incarnation != 0:
		incarnation = p.Incarnation
	case c.role == PreCandidate:
		for _, b := range [...]*ballotbox.Ballot{&c.previousBallot, &c.ballot} {
			if n, _ := b.Answer(id); n != 0 {
				incarnation = n
			}
		}
	}
	if conf.Counts(id, incarnation) {
		return counts
	}
	return unlisted
}

// votes reports whether this member's vote counts in its own configuration. Other members decide by theirs.
func (c *Core) votes() bool { return c.voteStatus(c.o.ID) == counts }

// A member's own incarnation.

// incarnation returns the number of the data directory that holds this member's log.
func (c *Core) incarnation() uint64 { return c.tail.HardState().Incarnation }

// self returns this member as a voter.
func (c *Core) self() raft.Incarnation {
	return raft.Incarnation{ID: c.o.ID, Number: c.incarnation()}
}

// lostAcknowledged reports whether this member's log lacks an entry that it acknowledged earlier.
func (c *Core) lostAcknowledged(acked message.Acked) bool {
	last := acked.Last
	term, known := c.tail.TermAt(last.Index)
	return sameDataDir(c.incarnation(), acked.Incarnation) &&
		(last.Index > c.tail.Last().Index || known && last.Term != 0 && last.Term != term)
}

// renewIncarnation gives this member a new incarnation, whose vote does not count yet. A
// rolled-back member must do that: somebody has put back an older copy of its data directory, or
// the disk has lost writes that it had confirmed. Votes may be lost as well as entries.
func (c *Core) renewIncarnation() {
	c.tail.SetIncarnation(max(message.ForeignIncarnation+1, c.rand.Uint64()))
	c.renewedSeq = c.tail.Seq()
	c.dropHeldMessages()
}

// addIncarnation adds this member's incarnation to a reply that depends on its disk, and reports whether body is such
// a reply.
func (c *Core) addIncarnation(body raft.Body) (answer bool) {
	switch b := body.(type) {
	case *message.RequestVoteReply:
		b.Incarnation = c.incarnation()
	case *message.AppendEntriesReply:
		b.Incarnation = c.incarnation()
	case *message.HeartbeatReply:
		b.Incarnation = c.incarnation()
	case *message.InstallSnapshotReply:
		b.Incarnation = c.incarnation()
	case *message.RelayReply:
		b.Incarnation = c.incarnation()
	default:
		return false
	}
	return true
}

// incarnationDurable reports whether this member's incarnation is on disk. No reply may carry a new incarnation
// before then, because after a crash the old one would count again.
func (c *Core) incarnationDurable() bool { return c.renewedSeq <= c.tail.WrittenSeq() }

// The leader's list of incarnations.

// noteReply records a follower's reply and its incarnation. If the incarnation has changed, the leader resets the
// follower's progress. It remembers only which incarnation was rolled back, because an operator may restore that same
// copy again.
func (c *Core) noteReply(p *follower, incarnation uint64) {
	if message.Succeeds(incarnation, p.Forgetful) {
		p.Forgetful = incarnation
	}
	if p.Incarnation != incarnation {
		if p.Incarnation != 0 && !message.Succeeds(incarnation, p.Incarnation) {
			c.startOver(p)
		}
		p.Incarnation, p.IncarnationSince = incarnation, c.now
	}
	p.MarkActive(c.now)
}

// answering returns the record of a follower that has sent a reply other than a heartbeat reply, or nil if the reply
// must be ignored. A late reply may come from an earlier incarnation. Only the newest heartbeat reply establishes the
// current one.
func (c *Core) answering(from raft.PeerID, incarnation uint64) *follower {
	p := c.peer(from)
	switch {
	case p == nil:
		return nil
	case p.Incarnation == 0 || message.Succeeds(incarnation, p.Incarnation):
		c.noteReply(p, incarnation)
	case p.Incarnation != incarnation:
		return nil
	}
	p.MarkActive(c.now)
	return p
}

// nextIncarnation returns the incarnation to record for a voter in the next configuration, or 0 for none.
func (c *Core) nextIncarnation(id raft.PeerID) uint64 {
	conf := c.configuration()
	listed := conf.Incarnation(id)
	if id == c.o.ID {
		switch {
		case listed != 0 && !sameDataDir(c.incarnation(), listed):
			// This member may lead only because the previous configuration lists it; see electable.
			return 0
		case !c.incarnationDurable():
			return listed
		}
		return c.incarnation() // a leader has all committed entries
	}
	p := c.peer(id)
	switch {
	case p == nil || p.Incarnation == 0 || p.Incarnation == listed:
		return listed
	case !conf.IsVoter(id):
		return p.Incarnation // the peer is being added, and has caught up
	case message.Succeeds(p.Incarnation, listed):
		return p.Incarnation
	case p.LastReply-p.IncarnationSince < c.o.ElectionTimeout:
		// It is too early to trust the new incarnation, which may come from a late message or from a second process
		// with the same ID.
		return listed
	case listed == 0 && c.caughtUp(p):
		return p.Incarnation
	}
	return 0
}

// relistVoters appends a configuration that changes only the list of incarnations, if that list is
// out of date, and reports whether it did.
func (c *Core) relistVoters() bool {
	c.renewAfterMove()
	conf := c.configuration()
	due := c.incarnationDurable() && message.Succeeds(c.incarnation(), conf.Incarnation(c.o.ID))
	for _, p := range c.leading.peers {
		due = due || p.Incarnation != conf.Incarnation(p.ID) && conf.IsVoter(p.ID) &&
			c.nextIncarnation(p.ID) != conf.Incarnation(p.ID)
	}
	if due {
		c.appendConfiguration(conf.Clone())
	}
	return due
}

// checkRelisted asserts that no voter's incarnation changes to another data directory in a single step. Safety
// depends on that.
func checkRelisted(before, next *raft.Configuration) {
	for _, n := range next.Incarnations {
		was := before.Incarnation(n.ID)
		invariant.Check(was == 0 || sameDataDir(n.Number, was),
			"a voter is taken off the list before it is listed with another directory", was, n.Number)
	}
}

// waiveRenewal lets a rolled-back follower start over with its old incarnation if there is no quorum without that
// follower. Otherwise the group would be stuck, because it could not commit a new incarnation for the follower. This
// is safe, because every commit and every election still needs a voter that has lost nothing.
func (c *Core) waiveRenewal(p *follower) {
	counting := func(id raft.PeerID) bool { return c.voteStatus(id) == counts }
	fixed := c.o.Foreign || c.portable()
	if p.LostLog() && (fixed || !ballotbox.Agreed(c.configuration(), counting)) {
		p.StartOver()
	}
}

// Moves. A member that appears at another address may be a copy, and the original may still exist.
// Both have the listed incarnation, so each could complete a majority. After a move the two must
// differ:
//
//  1. The configuration that changes an address marks the member as moved.
//  2. The data directory that is sent that configuration, and learns that it is committed, takes a
//     new incarnation that is derived from the old one, a successor. The other copy is not sent the
//     log any longer.
//  3. The leader lists the successor, and drops the mark. The other copy now counts as a replaced
//     disk.
//
// A successor counts wherever its predecessor is listed ([raft.Configuration.Counts]), so the member keeps its vote
// throughout, whichever member fails in between. The successor is the same server, and has the log up to the move. So
// step 3 can replace the old incarnation directly, without first unlisting it. The mark stays until step 3, which
// waits while the member is down or is still a learner.

// noteMoves marks, in the next configuration, the members that have changed address and have not yet derived a new
// incarnation.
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

// countsNoSuccessors reports whether a member is known to run a release that would mistake a moved member's derived
// incarnation for a replaced disk.
func (c *Core) countsNoSuccessors(p raft.Peer) bool {
	return (p.ID == c.o.ID || c.peerRevision(p.ID) != nil) && !c.understands(p.ID, envelope.Revision2)
}

// renewAfterMove derives a new incarnation for this member once its change of address is committed. It derives one
// only from the incarnation that the committed configuration lists, because the successor of a successor would not
// count in that configuration.
func (c *Core) renewAfterMove() {
	conf := c.configuration()
	if slices.Contains(conf.Moved, c.o.ID) && conf.Index <= c.box.Commit() &&
		conf.Incarnation(c.o.ID) == c.incarnation() && c.understands(c.leader, envelope.Revision2) {
		c.tail.SetIncarnation(message.Successor(c.incarnation(), c.rand.Uint32()))
		c.renewedSeq = c.tail.Seq()
	}
}

// sameDataDir reports whether two incarnations belong to the same data directory: now equals earlier, or was derived
// from it after a change of address.
func sameDataDir(now, earlier uint64) bool {
	return now == earlier || message.Succeeds(now, earlier)
}
