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
// agreement of all voters, because a voter that has not answered yet may have data that shows that the group already
// exists.
//
// Without this, a majority that has lost its disks would bootstrap the group a second time, empty, while another member
// still has the data.
//
// It changes when that election is won ([Core.won]). A majority is enough only after a delay. Voters that have no data
// and may not bootstrap ([Core.blank]) don't count toward that majority. A voter that has refused blocks the election
// until it agrees, with its current data directory or a new one. It does so even while it is silent, because it may
// only be restarting.

// founding is a candidate's state during the bootstrap election.
type founding struct {
	// majorityAt is the time from which a majority is enough to elect the leader.
	majorityAt time.Duration
	// objectors lists the voters that refused a pre-vote in their last reply, however long ago.
	objectors []raft.PeerID
	// refusedAt is when a voter first refused this candidate a pre-vote, or 0.
	refusedAt time.Duration
	// blank lists the voters whose last grant said that they have no data; see [Core.blank].
	blank []raft.PeerID

	// goFirst lists the competing candidates to which this member has yielded in the current round of pre-votes, and
	// wentFirst those of the previous round. They may have withheld their pre-votes on purpose (fast_failover.go), so
	// the status does not list them among the voters that delay the election.
	goFirst, wentFirst []raft.PeerID
}

func (c *Core) newFounding() founding { return founding{majorityAt: c.majorityDue()} }

// founded reports whether the current configuration has had a leader. It is false for a configuration that comes from
// the initial peer list, an import or a forced recovery. The next election is then a bootstrap election.
func (c *Core) founded() bool { return c.configuration().Founded() }

// majorityDue returns when a candidate in a group's first election stops waiting for all voters and settles for a
// majority, if the wait begins now.
func (c *Core) majorityDue() time.Duration { return c.now + c.times.founding }

// majoritySuffices reports whether a majority may elect the first leader without the silent voters.
func (c *Core) majoritySuffices() bool {
	return c.now >= c.founding.majorityAt && len(c.founding.objectors) == 0
}

// blank reports whether this member has no data, and is configured never to bootstrap a group (Options.NeverFounds).
// Its vote must not help to start an empty group, because it may have lost data that an unreachable voter still has.
// The first log entry, the initial peer list, does not count as data, because a leader replicates that entry too.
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

// blocksFounding reports whether this voter may deadlock the group's first election. That happens if its log ends with
// the first leader's uncommitted configuration, in which this voter's own vote does not count yet. The voter refuses
// all candidates that lack the entry, so if nobody else has stored it, the voter must campaign itself. Like any
// candidate, it needs a majority made of votes that do count.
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

// awaitsAll reports whether the bootstrap election must wait for every voter, because its majority depends on voters
// that have no data and may not bootstrap.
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

// foundedElsewhere reports whether this member only seems to be the sole voter of a new group. That happens if it once
// bootstrapped the group alone, lost its disk, and has now received just the initial configuration from the current
// leader. The sign is a term in which it has not voted for itself, which a real sole voter never has.
func (c *Core) foundedElsewhere() bool {
	hard := c.tail.HardState()
	return c.alone() && !c.founded() && hard.Term > 0 && hard.Vote != c.o.ID
}

// firstPeersOnly is the last entry of a log that contains only the initial peer list.
var firstPeersOnly = raft.LogID{Index: 1}

// dropFirstPeers removes the initial peer list from the log, if the log has nothing else and m comes from a leader.
// In that case the group already exists with changed members, and this member's disk was replaced. The leader will
// send it the log.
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

// loneFounder reports whether this member bootstrapped its group alone, and is still the only voter. No other voter
// could have refused that bootstrap, so it may have been a mistake.
func (c *Core) loneFounder() bool {
	conf := c.configuration()
	return c.life()&lifeBits == lifeFoundedAlone && len(conf.Voters) == 1 && !conf.Joint() &&
		conf.IsVoter(c.o.ID) && c.tail.HardState().Vote == c.o.ID
}

// meetsOldGroup reports whether m, which comes from another group of the same name, shows that this member bootstrapped
// its own group by mistake. It does if the other group lists this member. Old releases don't send that information, so
// a leader's message also counts if both groups began with the same peer list (origin).
//
// If this member was imported from a backup, only a leader's message counts. The survivors of a group that has lost its
// quorum must not stop its replacement.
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
