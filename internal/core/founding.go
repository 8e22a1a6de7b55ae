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

// Founding is the bootstrap election, a group's first. All voters should agree to it, because a silent voter may have
// the log of an earlier group with this name, and be about to say so.
//
// Without this, a majority that has lost its disks would bootstrap the group a second time, empty, while another
// member still has the data.
//
// It changes what wins the bootstrap election ([Core.won]). A majority is enough only after a delay, and not once a
// voter has refused. That voter may only be restarting, so it must then agree, with its current data directory or a
// new one. Voters that have no data and may not bootstrap ([Core.blank]) don't count toward that majority.

// founding is a candidate's state during the bootstrap election.
type founding struct {
	// majorityAt is the time from which a majority is enough to elect the leader.
	majorityAt time.Duration
	// objectors lists the voters whose last reply was a refusal, however long ago.
	objectors []raft.PeerID
	// refusedAt is the time of the first refusal, or 0.
	refusedAt time.Duration
	// blank lists the voters whose last grant said that they have no data; see [Core.blank].
	blank []raft.PeerID

	// goFirst and wentFirst list the candidates that this member paused for, in this round and the previous one. These
	// candidates may have withheld their pre-votes (fast_failover.go), so they are not reported as missing.
	goFirst, wentFirst []raft.PeerID
}

func (c *Core) newFounding() founding { return founding{majorityAt: c.majorityDue()} }

// founded reports whether the current configuration has had a leader. It is false for a configuration that comes from
// the initial peer list, an import or a forced recovery. The next election is then a bootstrap election.
func (c *Core) founded() bool { return c.configuration().Founded() }

// majorityDue returns when a majority may elect the first leader if it agrees from now on.
func (c *Core) majorityDue() time.Duration { return c.now + c.times.founding }

// majoritySuffices reports whether a majority may elect the first leader without the silent voters.
func (c *Core) majoritySuffices() bool {
	return c.now >= c.founding.majorityAt && len(c.founding.objectors) == 0
}

// blank reports whether this member has no data, and may not bootstrap a group (Options.NeverFounds). It may have
// lost a log of which only a silent voter has a copy. The initial peer list in its log does not count as data,
// because a leader replicates that entry too.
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

// blocksFounding reports whether this voter's log ends with the first entry of the group's first leader, and that
// entry does not record this voter's incarnation. This voter then refuses every candidate of a bootstrap election. So
// if no other voter has stored the entry, this voter must campaign itself. Like any candidate, it needs a majority of
// the recorded incarnations.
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

// openingConfiguration returns the first entry of this leader's term. A group's first leader records the incarnations
// of the voters that granted it a vote or a pre-vote; the others are added later. It also draws a life ID, if the
// group is new and those voters understand life IDs.
func (c *Core) openingConfiguration() raft.Configuration {
	first := c.configuration().Clone()
	first.Life = c.life()
	if c.founded() {
		return first
	}
	message.SetIncarnations(&first, func(id raft.PeerID) uint64 {
		n, _ := c.ballot.Answer(id)
		if n == 0 {
			n, _ = c.previousBallot.Answer(id) // fall back to the pre-vote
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

// delaysCommands reports whether this leader must not append commands yet. It waits until a new group's life ID is
// committed, until the initial voters have reported their schemas, and while a membership change drains the log.
func (c *Core) delaysCommands() bool {
	return c.role == Leader && c.tentativeFrom() != 0 || c.leading != nil && c.leading.awaitsSchemas ||
		c.drains()
}

// Handling a member that was started to bootstrap a group that already exists.

// loneFounderWait returns how long a sole voter waits after its start before it campaigns. A voter that is about to
// bootstrap may have bootstrapped the group before, and then lost its disk. That group may have more members by now,
// so the wait gives its leader time to contact this voter.
func (c *Core) loneFounderWait() time.Duration {
	if c.founded() && !c.foundsPortable() {
		return 0
	}
	return min(c.o.ElectionTimeout, time.Second)
}

// foundedElsewhere reports whether a leader has sent this member an initial configuration in which it is the only
// voter. A member that bootstraps alone votes for nobody else. So the group already exists, this member's disk was
// replaced, and later entries name other members.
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

// meetsOldGroup reports whether m, which comes from another group, shows that this member should not have bootstrapped
// its own group. That is the case if the other group counts this member as one of its members. A leader of protocol
// revision 0 does not send that information, so for a leader the same origin is enough. If this member was imported
// from a backup, only a leader's message counts, because the survivors of a lost quorum must not stop the repair.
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

// superseded reports whether this member has abandoned the group that it bootstrapped, after meeting the original
// group.
func (c *Core) superseded() bool { return c.loneFounder() && !c.votes() }
