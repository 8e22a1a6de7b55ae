package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// founding is about the very first election of a group. All voters should agree to it: one that is
// silent may have the log of an earlier life of the group, and be about to say so. A majority is
// enough after a while, but not once a voter has refused. Then that voter, or another directory in
// its place, must agree: it may only be restarting.
type founding struct {
	majorityAt time.Duration // when a majority may elect the leader
	objectors  []raft.PeerID // voters whose last answer was a refusal, however long ago
}

// foundingPatience is how many election timeouts the first election waits for every voter once a
// majority agrees.
const foundingPatience = 4

func (c *Core) newFounding() founding { return founding{majorityAt: c.consentDue()} }

// consentDue returns when a majority may elect the first leader if it agrees from now on.
func (c *Core) consentDue() time.Duration { return c.now + foundingPatience*c.o.ElectionTimeout }

// silenceConsents reports whether a majority may elect the first leader without the silent voters.
func (c *Core) silenceConsents() bool {
	return c.now >= c.founding.majorityAt && len(c.founding.objectors) == 0
}

// won reports whether the votes of the current round suffice. In a group's first election, a round
// of pre-votes without an answer of every voter does not: endFoundingRound decides when that round
// is over.
func (c *Core) won() bool {
	conf := c.configuration()
	return c.ballot.Won(conf) && (conf.Founded() || c.ballot.Unanimous(conf) ||
		c.role != PreCandidate && c.silenceConsents())
}

// endFoundingRound ends a round of pre-votes of the first election, and reports whether it was won
// without the silent voters.
func (c *Core) endFoundingRound() bool {
	if c.role != PreCandidate || c.configuration().Founded() {
		return false
	}
	if !c.ballot.Won(c.configuration()) { // the other voters get their time once a majority agrees
		c.founding.majorityAt = max(c.founding.majorityAt, c.consentDue())
		return false
	}
	return c.silenceConsents()
}

// noteFoundingAnswer remembers who objects to the first election.
func (c *Core) noteFoundingAnswer(from raft.PeerID, b *message.RequestVoteReply) {
	if c.role == PreCandidate && b.Pre && b.Asked == c.term()+1 && !c.configuration().Founded() {
		f := &c.founding
		f.objectors = slices.DeleteFunc(f.objectors, func(id raft.PeerID) bool { return id == from })
		if !b.Granted { // it has a longer log than a new group has, or hears a leader
			f.objectors = append(f.objectors, from)
		}
	}
}

// loneFounderWait returns how long the only voter waits after its start. If it is to found the
// group, it may have done so before, and then lost its disk. The group may have more members by
// now, and their leader gets the time to say so.
func (c *Core) loneFounderWait() time.Duration {
	if c.configuration().Founded() {
		return 0
	}
	return min(c.o.ElectionTimeout, time.Second)
}

// foundedElsewhere reports whether a leader has sent this member a first configuration in which it
// is the only voter. A member that begins a group alone votes for nobody else. So the group exists,
// this member's disk was replaced, and later entries of the log name other members.
func (c *Core) foundedElsewhere() bool {
	hard := c.tail.HardState()
	return c.alone() && !c.configuration().Founded() && hard.Term > 0 && hard.Vote != c.o.ID
}
