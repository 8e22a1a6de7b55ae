package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file says which log wins after forced recoveries (forced_recovery.go). An operator may recover one survivor or each,
// and may abandon an attempt. The entries of those recoveries have random terms, which must not decide an election.
//
// So a recovery never counts: a log that ends with one is compared as it was before. That is safe, because the entry's term had
// no leader, so the entry can be committed only together with a later one (§5.4.2).
//
// Two logs whose last leaders were elected under different recoveries can't be compared at all, because their terms come from
// different histories. A voter therefore refuses a recovered candidate of another history.
//
// No timer ends a refusal, and one refusal blocks the election (founding.go). So a recovery that a running voter refuses waits
// for the operator. A voter that was silent in the election protects its writes itself; see roster/surviving_writes.go.

// describeLog fills in the candidate's log in a request for a vote or a pre-vote.
func (c *Core) describeLog(b *message.RequestVote) *message.RequestVote {
	b.Last = c.log.Last()
	if !c.log.EndsWithRecovery() {
		return b
	}
	b.Last, b.Recovered, b.LedUnder = c.log.LastLed(), true, c.log.LedUnder()
	// The extra index is a part of the wire format. Every voter subtracts it again; see discountRecoveries.
	if !b.Pre {
		b.Last.Index++
	}
	return b
}

// discountRecoveries leaves the entries of forced recoveries out of the comparison of two logs.
func (c *Core) discountRecoveries(v *voteFacts, r *voteRequest, b *message.RequestVote) {
	switch {
	case b.Recovered:
		if !b.Pre {
			r.last.Index--
		}
		v.last, v.beforeRecovery, v.ledApart = c.log.LastLed(), c.log.LastLed(), c.ledApartFrom(b.LedUnder)
	case !c.log.EndsWithRecovery():
	// Another library's requests can't say that the candidate is recovered too, so an equal log must get the pre-vote.
	case !c.can(roster.Recoveries) && b.Pre:
		v.last = c.log.LastLed()
	// A new voter that was not recovered wins only with a longer log, because its election undoes the recovery.
	case c.configuration().IsVoter(r.from):
		v.beforeRecovery = c.log.LastLed()
	}
}

// ledApartFrom reports whether this member's log belongs to another history than a log whose last leader was elected under the
// given recovery. A log without any recovery does so only if it goes on where that recovery began.
func (c *Core) ledApartFrom(recovery raft.LogID) bool {
	own := c.log.LedUnder()
	return own != recovery && (own.Term != 0 || c.log.LastLed().Index >= recovery.Index)
}

// refusingRecovery returns the voters that have kept this member's recovery from winning for so long that the operator must decide.
func (c *Core) refusingRecovery() []raft.PeerID {
	f := &c.founding
	if len(f.objectors) == 0 || !c.log.EndsWithRecovery() || c.heardLately() || c.now-f.refusedAt < c.times.refusedRecovery {
		return nil
	}
	return slices.Clone(f.objectors)
}
