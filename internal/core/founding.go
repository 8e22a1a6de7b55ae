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

// Founding is the first election of a group: its bootstrap. All voters should agree to it, because
// one that is silent may have the log of an earlier life of the group, and be about to say so.
//
// Without this, a majority that has lost its disks would found the group a second time, empty,
// while another member still has its data.
//
// It changes what wins the first election ([Core.won]). A majority is enough only after a while,
// and not once a voter has refused. Then that voter must agree, with its present data directory or
// a new one: it may only be restarting. Voters that are blank ([Core.blank]) are no part of that
// majority.

// founding is what a candidate keeps during its group's first election.
type founding struct {
	majorityAt time.Duration // when a majority may elect the leader
	objectors  []raft.PeerID // voters whose last answer was a refusal, however long ago
	refusedAt  time.Duration // of the first refusal; 0: there was none
	blank      []raft.PeerID // voters whose last grant said that they are blank

	// Rivals to which this member gave way, in this round and in the one before. They may have held
	// back their answer (fast_failover.go), but an operator need not look for them.
	goFirst, wentFirst []raft.PeerID
}

func (c *Core) newFounding() founding { return founding{majorityAt: c.majorityDue()} }

// founded reports whether the configuration in force has had a leader. One that was given to the
// member, as first peers, by an import or by a forced recovery, has not: the next election then
// counts as a first one.
func (c *Core) founded() bool { return c.configuration().Founded() }

// majorityDue returns when a majority may elect the first leader if it agrees from now on.
func (c *Core) majorityDue() time.Duration { return c.now + c.times.founding }

// majoritySuffices reports whether a majority may elect the first leader without the silent voters.
func (c *Core) majoritySuffices() bool {
	return c.now >= c.founding.majorityAt && len(c.founding.objectors) == 0
}

// blank reports whether this member has no data of a group, and may not found one
// (Options.NeverFounds). It may have lost a log of which only a silent voter has a copy. The list
// of first peers in its log does not count as data, because a leader sends that, too.
func (c *Core) blank() bool { return c.o.NeverFounds && !firstPeersOnly.Less(c.tail.Last()) }

// foundersAgree reports whether a round of the first election is won without the blank voters.
func (c *Core) foundersAgree(round *ballotbox.Ballot) bool {
	conf := c.configuration()
	return round.Won(conf) && ballotbox.Agreed(conf, func(id raft.PeerID) bool {
		_, granted := round.Answer(id)
		blank := slices.Contains(c.founding.blank, id) || id == c.o.ID && c.blank()
		return granted && !blank
	})
}

// endFoundingRound ends a round of pre-votes of the first election, and reports whether it was won
// without the silent voters.
func (c *Core) endFoundingRound() bool {
	if c.role != PreCandidate || c.founded() {
		return false
	}
	c.founding.wentFirst, c.founding.goFirst = c.founding.goFirst, nil
	if !c.foundersAgree(&c.ballot) { // the other voters get their time once a majority agrees
		c.founding.majorityAt = max(c.founding.majorityAt, c.majorityDue())
		return false
	}
	return c.mayWinPreVote() && c.majoritySuffices()
}

// noteWentFirst is called when this member gives way to a rival.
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
		if !b.Granted { // it has a longer log than a new group has, or hears a leader
			f.objectors = append(f.objectors, from)
			f.refusedAt = cmp.Or(f.refusedAt, c.now)
		}
	}
}

// blocksFounding reports whether the log of this voter ends with the first leader's first entry,
// which does not list it. If nobody else has stored that entry, this member objects to every
// founding, and has to campaign itself. It needs a majority of listed votes, as any candidate does.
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

// awaitsAll reports whether the first election has to wait for every voter, because it has a
// majority only with blank ones.
func (c *Core) awaitsAll() bool {
	return len(c.awaitedFounders()) > 0 && c.previousBallot.Won(c.configuration()) &&
		!c.foundersAgree(&c.previousBallot)
}

// openingConfiguration returns the first entry of this leader's term. The first leader adds whose
// votes count from now on: those of the voters that agreed to its election, although some of the
// votes themselves may still be on their way. The others are added later. If there was no group
// before, and these voters understand lives, it draws one.
func (c *Core) openingConfiguration() raft.Configuration {
	first := c.configuration().Clone()
	first.Life = c.life()
	if c.founded() {
		return first
	}
	message.SetIncarnations(&first, func(id raft.PeerID) uint64 {
		n, _ := c.ballot.Answer(id)
		if n == 0 {
			n, _ = c.previousBallot.Answer(id) // the pre-vote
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

// delaysCommands reports whether this member leads, and must not append commands yet: the life of
// its new group is tentative, or it waits for the founders' schemas, or for the voters of a change.
func (c *Core) delaysCommands() bool {
	return c.role == Leader && c.tentativeFrom() != 0 || c.leading != nil && c.leading.awaitsSchemas ||
		c.drains()
}

// A member that was started to found a group which exists already.

// loneFounderWait returns how long the only voter waits after its start. If it is to found the
// group, it may have done so before, and then lost its disk. The group may have more members by
// now, and their leader gets the time to say so.
func (c *Core) loneFounderWait() time.Duration {
	if c.founded() && !c.foundsPortable() {
		return 0
	}
	return min(c.o.ElectionTimeout, time.Second)
}

// foundedElsewhere reports whether a leader has sent this member a first configuration in which it
// is the only voter. A member that begins a group alone votes for nobody else. So the group exists,
// this member's disk was replaced, and later entries of the log name other members.
func (c *Core) foundedElsewhere() bool {
	hard := c.tail.HardState()
	return c.alone() && !c.founded() && hard.Term > 0 && hard.Vote != c.o.ID
}

// firstPeersOnly is the end of a log that has nothing but the list of first peers.
var firstPeersOnly = raft.LogID{Index: 1}

// dropFirstPeers removes the list of first peers with which this member was started, if it has
// nothing else and a leader writes to it. Then the group exists already, with other members than it
// began with, and this member's disk was replaced. The leader sends it the log.
func (c *Core) dropFirstPeers(m *raft.Message) bool {
	if c.founded() || c.tail.Last() != firstPeersOnly || !claimsToLead(m) || c.box.Commit() > 0 {
		return false
	}
	if c.o.Origin != 0 && c.o.Origin != originOf(m.Body) {
		return false
	}
	if m.Term >= c.term() { // else the leader is told the later term
		c.dropHeldMessages()
		c.verified = 0
		c.tail.Truncate(1)
	}
	return true
}

// loneFounder reports whether this member has founded its group alone, and is still its only voter.
// Nobody could object to that, so it may have been a mistake.
func (c *Core) loneFounder() bool {
	conf := c.configuration()
	return c.life()&lifeBits == lifeFoundedAlone && len(conf.Voters) == 1 && !conf.Joint() &&
		conf.IsVoter(c.o.ID) && c.tail.HardState().Vote == c.o.ID
}

// meetsOldGroup reports whether a message of another group shows that this member should not have
// founded its own: the other group counts it as a member. A leader of revision 0 does not say whom
// it counts, so there the same origin is enough. If this member was imported from a backup, only a
// leader's message counts: survivors of a lost quorum must not stop the repair.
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

// superseded reports whether this member has met its old group, and has given up its own.
func (c *Core) superseded() bool { return c.loneFounder() && !c.votes() }
