package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file handles a group's first election, called the bootstrap election or founding. The candidate tries to get the
// agreement of all voters, because any of them may know that the group already exists. Otherwise a majority that has
// lost its disks would start the group again, empty, while another member still has the data.
//
// So this election is won differently than in the paper ([Core.won]). A mere majority is enough only after a delay, and
// must not depend on empty voters that are configured never to bootstrap a group ([Core.blank]). A single refusal
// blocks the election until that voter agrees, possibly after its disk was replaced. The refusal stands even if the
// voter stops answering, because it may only be restarting.

// founding is a candidate's state during the bootstrap election.
type founding struct {
	// majorityAt is the time from which a majority is enough to elect the leader.
	majorityAt time.Duration
	// objectors lists the voters that refused a pre-vote in their last reply, however long ago.
	objectors []raft.PeerID
	// refusedAt is when a voter first refused this candidate a pre-vote, or 0.
	refusedAt time.Duration
	// blank lists the voters that granted a vote or pre-vote, but have no data and are configured never to bootstrap a
	// group; see [Core.blank].
	blank []raft.PeerID

	// goFirst and wentFirst list the competing candidates for which this member paused its campaign, in the current and
	// the previous round of pre-votes. Such candidates may ignore its requests on purpose (fast_failover.go), so they
	// are not reported to the operator as missing voters.
	goFirst, wentFirst []raft.PeerID
}

func (c *Core) newFounding() founding { return founding{majorityAt: c.majorityDue()} }

// founded reports whether the current configuration has had a leader. It is false for a configuration that comes from
// the initial peer list, an import or a forced recovery. The next election is then a bootstrap election.
func (c *Core) founded() bool { return c.configuration().Founded() }

// majorityDue returns when a candidate in a group's first election stops waiting for all voters and settles for a
// majority, if the wait begins now.
func (c *Core) majorityDue() time.Duration { return c.now + c.times.founding }

// majoritySuffices reports whether a group's first election may now be won by a majority instead of by all voters. It
// may once the wait for all voters has timed out, provided that no voter has refused.
func (c *Core) majoritySuffices() bool {
	return c.now >= c.founding.majorityAt && len(c.founding.objectors) == 0
}

// blank reports whether this member has no data, and is configured never to bootstrap a group (Options.NeverFounds).
// Such a member may have lost its disk, so its vote must not help to start an empty group while an unreachable voter
// may still have the data. A log with only the initial peer list counts as empty, because that entry may just have come
// from a leader.
func (c *Core) blank() bool { return c.o.NeverFounds && !firstPeersOnly.Less(c.tail.Last()) }

// foundersAgree reports whether a round of the bootstrap election is won without the votes of voters that have no
// data. Those are the voters in c.founding.blank, and this member if [Core.blank] is true.
func (c *Core) foundersAgree(round *ballotbox.Ballot) bool {
	conf := c.configuration()
	return round.Won(conf) && ballotbox.Agreed(conf, func(id raft.PeerID) bool {
		_, granted := round.Answer(id)
		blank := slices.Contains(c.founding.blank, id) || id == c.o.ID && c.blank()
		return granted && !blank
	})
}

// endFoundingRound ends a round of pre-votes in the bootstrap election. It reports whether this member may campaign
// although some voters have not answered.
func (c *Core) endFoundingRound() bool {
	if c.role != PreCandidate || c.founded() {
		return false
	}
	c.founding.wentFirst, c.founding.goFirst = c.founding.goFirst, nil
	// The wait for the remaining voters starts only once a majority has granted pre-votes.
	if !c.foundersAgree(&c.ballot) {
		c.founding.majorityAt = max(c.founding.majorityAt, c.majorityDue())
		return false
	}
	return c.mayWinPreVote() && c.majoritySuffices()
}

// noteWentFirst records that this member paused its bootstrap election for a competing candidate.
func (c *Core) noteWentFirst(rival raft.PeerID) {
	if f := &c.founding; !c.founded() && !slices.Contains(f.goFirst, rival) {
		f.goFirst = append(f.goFirst, rival)
	}
}

// noteFoundingAnswer remembers who objects to the first election.
func (c *Core) noteFoundingAnswer(from raft.PeerID, b *message.RequestVoteReply) {
	if c.role == PreCandidate && b.Pre && b.Asked == c.term()+1 && !c.founded() {
		f := &c.founding
		f.objectors = slices.DeleteFunc(f.objectors, func(id raft.PeerID) bool { return id == from })
		if !b.Granted { // the voter has a longer log than a new group would, or has a leader
			f.objectors = append(f.objectors, from)
			f.refusedAt = cmp.Or(f.refusedAt, c.now)
		}
	}
}

// blocksFounding reports whether this voter must campaign to keep a new group from deadlocking.
//
// The group's first leader may fail after sending its first configuration entry to this voter alone. The voter then
// refuses all other candidates, because their logs are shorter. If that configuration lacks the voter's data directory
// ID, its vote does not count, so normally it would not campaign either. To win, it needs a majority without its own
// vote.
func (c *Core) blocksFounding() bool {
	conf := c.configuration()
	return conf.Founded() && conf.IsVoter(c.o.ID) && conf.Incarnation(c.o.ID) == 0 &&
		conf.Index == c.tail.Last().Index && conf.Index > c.box.Commit() &&
		!c.tail.ConfigurationAt(conf.Index-1).Founded()
}

// awaitedFounders returns the voters that have not agreed to the group's first election in the last
// complete round of pre-votes.
func (c *Core) awaitedFounders() (list []raft.PeerID) {
	conf := c.configuration()
	if conf.Founded() || c.role != PreCandidate {
		return nil
	}
	if _, asked := c.previousBallot.Answer(c.o.ID); !asked {
		return nil
	}
	for _, p := range conf.Voters {
		_, granted := c.previousBallot.Answer(p.ID)
		if !granted && !slices.Contains(c.founding.wentFirst, p.ID) {
			list = append(list, p.ID)
		}
	}
	return list
}

// awaitsAll reports whether a group's first election is waiting for the remaining voters although a majority has
// agreed. That happens if the majority depends on empty voters that are configured never to bootstrap a group.
func (c *Core) awaitsAll() bool {
	return len(c.awaitedFounders()) > 0 && c.previousBallot.Won(c.configuration()) &&
		!c.foundersAgree(&c.previousBallot)
}

// openingConfiguration returns the configuration that this leader appends as the first entry of its term. A group's
// first leader adds the incarnations (data directory IDs) of the voters that granted it a vote or a pre-vote. The other
// voters' IDs are added later. For a new group it also draws the life ID, a random ID of the group, unless one of those
// voters runs a release without life IDs.
func (c *Core) openingConfiguration() raft.Configuration {
	first := c.configuration().Clone()
	first.Life = c.life()
	if c.founded() {
		return first
	}
	message.SetIncarnations(&first, func(id raft.PeerID) uint64 {
		n, _ := c.ballot.Answer(id)
		if n == 0 {
			// The voter has not answered the vote request, so take its data directory ID from its pre-vote.
			n, _ = c.previousBallot.Answer(id)
		}
		return n
	})
	older := func(v raft.Incarnation) bool {
		return (v.ID == c.o.ID || c.peerRevision(v.ID) != nil) && !c.understands(v.ID, envelope.Revision1)
	}
	if first.Life == 0 && !slices.ContainsFunc(first.Incarnations, older) &&
		c.newestConfiguration((*raft.Configuration).Founded) == nil {
		if first.Life = c.rand.Uint64()&^lifeBits | lifeFounded; len(first.Voters) == 1 {
			first.Life |= lifeFoundedAlone
		}
	}
	return first
}

// delaysCommands reports whether this leader must not append commands yet. In a new group, commands wait until the
// group's random ID is committed, and until the initial voters have reported which commands they can decode. Commands
// also wait while a membership change needs the new voters to have the whole log.
func (c *Core) delaysCommands() bool {
	return c.role == Leader && c.tentativeFrom() != 0 || c.leading != nil && c.leading.awaitsSchemas ||
		c.drains()
}

// The functions below handle a member that tries to bootstrap a group that already exists.

// loneFounderWait returns how long a sole voter waits after its start before it campaigns. A voter that is about to
// bootstrap may have bootstrapped the group before, and then lost its disk. That group may have more members by now,
// so the wait gives its leader time to contact this voter.
func (c *Core) loneFounderWait() time.Duration {
	if c.founded() && !c.foundsPortable() {
		return 0
	}
	return min(c.o.ElectionTimeout, time.Second)
}

// foundedElsewhere reports whether this member wrongly appears to be the sole voter of a new group. That happens if it
// started the group alone, later lost its disk, and has so far received only the first log entry from the current
// leader. A real sole voter votes for itself in every term, so a term without that vote reveals the case.
func (c *Core) foundedElsewhere() bool {
	hard := c.tail.HardState()
	return c.alone() && !c.founded() && hard.Term > 0 && hard.Vote != c.o.ID
}

// firstPeersOnly is the last entry of a log that contains only the initial peer list.
var firstPeersOnly = raft.LogID{Index: 1}

// dropFirstPeers handles a message from a leader whose group began with a different peer list than this member was
// started with. That happens when a member restarts on an empty disk after the membership has changed. If the log holds
// nothing but the startup peer list, dropFirstPeers discards that entry and returns true, so that the leader can send
// the real log.
func (c *Core) dropFirstPeers(m *raft.Message) bool {
	if c.founded() || c.tail.Last() != firstPeersOnly || !claimsToLead(m) || c.box.Commit() > 0 {
		return false
	}
	if c.o.Origin != 0 && c.o.Origin != originOf(m.Body) {
		return false
	}
	if m.Term >= c.term() { // a stale leader is only told the newer term
		c.dropHeldMessages()
		c.verified = 0
		c.tail.Truncate(1)
	}
	return true
}

// loneFounder reports whether this member bootstrapped its group alone, and is still the only voter. Such a group may
// be an accidental duplicate, because no other voter was asked whether the group already existed.
func (c *Core) loneFounder() bool {
	conf := c.configuration()
	return c.life()&lifeBits == lifeFoundedAlone && len(conf.Voters) == 1 && !conf.Joint() &&
		conf.IsVoter(c.o.ID) && c.tail.HardState().Vote == c.o.ID
}

// meetsOldGroup reports whether this member has accidentally bootstrapped a duplicate of an existing group. m comes
// from another group of the same name.
//
// The evidence is that m says that this member belongs to the sender's group. Old releases don't send that flag, so it
// is also enough that m comes from a leader whose group began with the same peer list.
//
// A group that was imported from a backup accepts evidence only from a leader. It may be the intended replacement of a
// group that has lost its quorum, whose survivors must not stop it.
func (c *Core) meetsOldGroup(m *raft.Message) bool {
	if c.o.NeverFounds || !c.loneFounder() || !c.votes() {
		return false
	}
	origin := c.configuration().Origin
	sameOrigin, imported := originOf(m.Body) == origin, origin != c.o.Peers.Origin
	if claimsToLead(m) {
		return m.Envelope.Member || sameOrigin
	}
	return m.Envelope.Member && m.Envelope.Life != 0 && (sameOrigin || !imported)
}

// superseded reports whether this member bootstrapped a group alone, and then abandoned it on finding that a group of
// that name already existed.
func (c *Core) superseded() bool { return c.loneFounder() && !c.votes() }
