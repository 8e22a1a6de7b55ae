package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file elects the longest log if each survivor has had a forced recovery of its own (forced_recovery.go), as users of
// other libraries are used to. Each of those logs ends with an entry of a random term, which must not decide the election.
//
// Every message about votes names its sender's last recovery. So a member notices a voter that was recovered apart from it,
// and from then on the two compare the logs that they had before. No timer ends that, because the longest log may start at
// any time. Nor can a late survivor replace the writes of the recovered group: each majority includes a voter that has them,
// and that voter names the group's recovery.
//
// A candidate uses no answer that it got before it noticed the voter, because its request has counted the entry.
//
// Release 13 always counts the entries, and release 14 does so again after a while. Such a voter and this member refuse each
// other, so this member asks the voter for its log, and ends the deadlock after resetPatience. It counts its own entry again if
// that wins and loses no writes. Otherwise it gives in. Only release 15 needs that to stay, because its handshake can't be
// told from that of release 14, which therefore is not refused.

// recoveredVoter is a voter that has had a forced recovery other than this member's.
type recoveredVoter struct {
	id raft.PeerID
	// refusesSince is when the voter began to refuse this member's pre-votes. A grant resets it to 0, unless countsEntry is set.
	refusesSince time.Duration
	// isAhead and isBehind compare the voter's log with this member's. The voter is ahead if it is so either with or without the
	// entries of the recoveries. Neither is set before the voter has described its log, or after it has had a leader.
	isAhead, isBehind bool
	// countsEntry is set while this member's requests to the voter count the entry of this member's recovery.
	countsEntry bool
}

// recoveredApart reports whether this member's log ends with a forced recovery, and the peer's latest message names another
// recovery. The peer's recovery counts only if its term is later than that of every entry that this member got from a leader.
func (c *Core) recoveredApart(id raft.PeerID) bool {
	own, s := c.configuration().Recovery, c.contact(id)
	return !c.log.Founded() && own.Index > c.log.Commit() &&
		s != nil && s.recovered > c.log.LastLed().Term && s.recovered != own.Term
}

// recoveredVoter returns the record of a voter that was recovered apart from this member, or nil. Unlike
// [Core.recoveredApart], it does not forget a voter that is silent for a while.
func (c *Core) recoveredVoter(id raft.PeerID) *recoveredVoter {
	at := slices.IndexFunc(c.founding.recovered, func(v recoveredVoter) bool { return v.id == id })
	if at < 0 || c.log.Founded() {
		return nil
	}
	return &c.founding.recovered[at]
}

// noteRecoveredVoter records whether the sender of a message about votes was recovered apart from this member. If that is
// news, this member abandons its round of pre-votes or its campaign.
func (c *Core) noteRecoveredVoter(id raft.PeerID) {
	f := &c.founding
	switch {
	case !c.recoveredApart(id) || !c.configuration().IsVoter(id):
		f.recovered = slices.DeleteFunc(f.recovered, func(v recoveredVoter) bool { return v.id == id })
	case c.recoveredVoter(id) == nil:
		f.recovered = append(f.recovered, recoveredVoter{id: id})
		// The voter may have just started, so wait for its answer as long as at the beginning of the election.
		f.majorityAt = max(f.majorityAt, c.majorityDue())
		c.abandonRound()
	}
}

// noteRecoveredAnswer records a voter's answer to a request for its pre-vote, and asks a voter that refuses for its log.
func (c *Core) noteRecoveredAnswer(v *recoveredVoter, granted bool) {
	switch {
	case granted && !v.countsEntry:
		v.refusesSince = 0
		return
	// The voter has restarted, and compares the logs from before the recoveries again.
	case !granted && v.countsEntry:
		v.refusesSince, v.countsEntry = c.now, false
	default:
		v.refusesSince = cmp.Or(v.refusesSince, c.now)
	}
	c.send(v.id, &message.AskMembers{Addr: c.o.Addr})
}

// noteRecoveredLog compares this member's log with the one that b describes. It reports whether the sender is a voter that was
// recovered apart.
func (c *Core) noteRecoveredLog(from raft.PeerID, b *message.Members) bool {
	v := c.recoveredVoter(from)
	if v == nil {
		return false
	}
	isAhead, hadLeader := c.isSurvivorAhead(b) || c.log.Last().Less(b.Last), b.Configuration.Founded()
	v.isAhead, v.isBehind = isAhead && !hadLeader, !isAhead && !hadLeader
	// Decide only on a new answer, because a voter that was silent for long may have committed entries meanwhile.
	v.countsEntry = v.isBehind && c.outOfPatience(v.refusesSince)
	return true
}

// recoveredAhead returns the voters that have had a recovery of their own, and have long refused this member without leading.
func (c *Core) recoveredAhead() (list []raft.PeerID) {
	for _, v := range c.founding.recovered {
		if v.isAhead && c.outOfPatience(v.refusesSince) && !c.log.Founded() {
			list = append(list, v.id)
		}
	}
	return list
}

// lastForPreVote returns the last entry that a request for the given voter's pre-vote names.
func (c *Core) lastForPreVote(voter raft.PeerID) raft.LogID {
	if v := c.recoveredVoter(voter); v != nil && v.countsEntry {
		return c.log.Last()
	}
	return c.lastBeforeRecovery(voter)
}

// lastForVote returns the last entry that a request for the given voter's vote names.
//
// A pre-vote binds nobody, so the recovered group may commit between the pre-vote and the vote. A voter that was recovered
// apart is therefore told the entry of this member's recovery with the term of the entry before it. The entry can't be left
// out, because a voter of release 14 would then refuse a log that is as long as its own.
func (c *Core) lastForVote(voter raft.PeerID) raft.LogID {
	if v := c.recoveredVoter(voter); v == nil || v.countsEntry {
		return c.log.Last()
	}
	before := c.log.LastLed()
	return raft.LogID{Term: before.Term, Index: before.Index + 1}
}

// discountRecoveries makes a pre-vote between two recovered members depend on their logs before the recoveries. It refuses a
// request that counts the entry of the candidate's recovery, so that the candidate asks again without it.
func (c *Core) discountRecoveries(v *voteFacts, r *voteRequest) {
	if !r.pre || !c.recoveredApart(r.from) {
		return
	}
	voter := c.recoveredVoter(r.from)
	givesIn := voter != nil && c.givesInTo(voter)
	v.last, v.countsRecovery = v.beforeRecovery, !givesIn && r.last.Term == c.contact(r.from).recovered
}

// givesInTo reports whether this member accepts a request that counts the entry of the voter's recovery. It does not while it
// can win itself, because all voters that refuse it are behind. A candidate of this release does not use such a pre-vote.
func (c *Core) givesInTo(v *recoveredVoter) bool {
	blocks := func(id raft.PeerID) bool {
		objector := c.recoveredVoter(id)
		return objector == nil || !objector.isBehind
	}
	return c.outOfPatience(v.refusesSince) && (!v.isBehind || slices.ContainsFunc(c.founding.objectors, blocks))
}
