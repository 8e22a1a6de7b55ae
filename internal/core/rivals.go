package core

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Turns (turns.go) put members in order only while messages are faster than a turn, and all members
// get their reason at once. Neither holds when processes start one by one, or thousands of groups
// wait in the same queues. So requests for pre-votes put members in order, too:
//
//	on seeing a rival, the better member asks at once, and the other waits.
//
// A member that waits does not ask because of a third one with the same log. All this is limited,
// in case the better one can't win. After that, chance decides, as in the paper.

// rivals is what a member has done about rivals since it last had a leader.
type rivals struct {
	outdone []raft.PeerID // each voter is, once
	gaveWay int

	splitBefore raft.Term // the next split vote that is retried early is in this term, or later
	splits      backoff
}

// maxGiveWays bounds how often a member waits for rivals that then fail.
const maxGiveWays = 3

// meetRival moves this member's next step when it has answered another voter's request.
func (c *Core) meetRival(r *voteRequest, no objections) {
	switch {
	case c.role == Candidate && !r.pre:
		c.retrySplitVote()
	case c.role == Candidate || !r.pre:
	case no == 0:
		c.giveWay(r.from)
	case no == goesFirst, r.last.Less(c.tail.Last()) && c.leader == "" && c.mayOutdo(r.from):
		c.leaderless.outdone = append(c.leaderless.outdone, r.from)
		c.askWithin(0)
	}
}

// mayOutdo reports whether this member has not yet hurried because of that rival. Members of other
// libraries keep to their own turns.
func (c *Core) mayOutdo(rival raft.PeerID) bool {
	return c.configuration().IsVoter(rival) && !slices.Contains(c.leaderless.outdone, rival) &&
		!c.o.Foreign
}

// goesFirst reports whether this member is about to campaign itself, and is better than a rival
// with the same log. One that has given way is not about to: it would split the vote with the
// member that it let go first. It still hurries for a rival with a shorter log, which can't win.
func (c *Core) goesFirst(r *voteRequest) bool {
	why := c.candidacy.reason
	return (why == noLeader || why == leaderSuspected) && c.role != Candidate &&
		c.leaderless.gaveWay == 0 &&
		r.term == c.term()+1 && r.last == c.tail.Last() && !r.transfer && c.mayOutdo(r.from) &&
		c.ranking().precedes(c.o.ID, r.from) && c.fitness() == fit && c.priorityDelay() == 0
}

// giveWay leaves the election to a rival that has this member's pre-vote. If both are asking, only
// the worse one stops.
func (c *Core) giveWay(to raft.PeerID) {
	l, why := &c.leaderless, c.candidacy.reason
	if why == noReason || why == leaderInvites || l.gaveWay >= maxGiveWays ||
		c.asking() && !c.ranking().precedes(to, c.o.ID) {
		return
	}
	l.gaveWay++
	c.noteWentFirst(to)
	c.pauseCandidacy(c.times.headStart + c.timerSlack() + c.electionDelay())
}

// retrySplitVote brings this candidate's next election forward, once in a term. The wait doubles
// each time.
func (c *Core) retrySplitVote() {
	if l := &c.leaderless; l.splitBefore <= c.term() {
		c.askWithin(l.splits.scale(2 * (c.allSlots() + c.electionDelay() + c.detector.pace.RoundTrip)))
		l.splitBefore = c.term() + 1
		l.splits.fail()
	}
}
