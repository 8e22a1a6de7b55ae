package core

import (
	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file lets an election end however slow the disks are. A voter answers only when its vote is durable. If that takes
// longer than the election timeout, the candidate has gone back to pre-votes by then, and would never get a vote in time.
//
// So a late vote resumes the campaign, unless the candidate's term or log has changed. That is safe, because pre-votes
// change nothing: the member acts like a candidate whose timer has not fired. The term does not rise meanwhile, because a
// voter refuses pre-votes while its write is overdue (diskStalled). No timer gets longer, so a campaign whose messages
// were lost is repeated as soon as on fast disks.

// lapsedCampaign is a campaign whose election timeout has expired.
type lapsedCampaign struct {
	term raft.Term
	// last is the entry that the requests for votes have named.
	last            raft.LogID
	votes, preVotes ballotbox.Ballot
}

// suspendCampaign sets a candidate's ballots aside for [Core.resumeCampaign]. The candidate's own vote must be durable.
func (c *Core) suspendCampaign() {
	c.leaderless.lapsed = &lapsedCampaign{c.term(), c.log.Last(), c.ballot, c.previousBallot}
	c.ballot, c.previousBallot = ballotbox.Ballot{}, ballotbox.Ballot{}
}

// resumeCampaign makes this member a candidate again, if b is a new vote for its campaign in the current term.
func (c *Core) resumeCampaign(from raft.PeerID, b *message.RequestVoteReply) {
	k := c.leaderless.lapsed
	if k == nil || b.Pre || !b.Granted || b.Asked != k.term {
		return
	}
	_, counted := k.votes.Answer(from)
	if counted || k.term != c.term() || k.last != c.log.Last() || !c.electable() {
		return
	}
	c.leaderless.lapsed = nil
	c.ballot, c.previousBallot = k.votes, k.preVotes
	c.setRole(Candidate, "", nil)
	c.restartElectionTimer()
}
