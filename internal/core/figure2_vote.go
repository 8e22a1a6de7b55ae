package core

import "github.com/jraft-go/jraft/raft"

// This file decides whether a candidate gets a vote, or a pre-vote. It changes nothing:
// [Core.onRequestVote] acts on the answer.

// voteRequest is the RequestVote RPC of Figure 2.
type voteRequest struct {
	from raft.PeerID
	term raft.Term
	// last is the last entry of the candidate's log.
	last raft.LogID

	// pre is set if the candidate only asks whether it would get a vote in that term (thesis §9.6).
	pre bool
	// transfer is set if the candidate claims that the leader wants to be replaced, as in a leadership transfer or when
	// the leader is stuck.
	transfer bool
	// recovered is set if the candidate's log ends with forced recoveries, which last leaves out.
	recovered bool
}

// voteFacts holds all the state that decides the answer to one vote request.
type voteFacts struct {
	// The persistent state of Figure 2.
	term     raft.Term
	votedFor raft.PeerID
	last     raft.LogID

	// leader is the current term's leader, or empty if it is unknown.
	leader raft.PeerID
	// beforeRecovery is the last log entry, not counting one that a forced recovery (ResetPeers) has just appended.
	// That extra entry must not cost a candidate with a longer log this member's vote.
	beforeRecovery raft.LogID
	// ledApart is set if the candidate is recovered, and the last leaders of the two logs belong to different histories.
	ledApart bool

	// unknownPeer is set if this member does not accept the candidate as a voter.
	unknownPeer bool
	// hearsLeader is set if a leader, possibly this member, is alive and not blocked.
	hearsLeader bool
	// leads is set if this member is the leader.
	leads bool
	// successor is the target of this leader's transfer, if any.
	successor raft.PeerID
	// leaseForbids is set if this member must not vote, because it has granted a leader a lease that is still running.
	leaseForbids bool
	// stalled is set if a write has been in flight for an election timeout.
	stalled bool
	// founded is false until the group has elected its first leader, and again between a forced recovery and the next
	// leader.
	founded bool
	// better is set if this member is about to campaign, and outranks the candidate.
	better bool
}

// objections are the reasons to refuse a request. A request without any is granted.
type objections uint16

const (
	// These reasons to refuse a vote come from the Raft paper. Safety depends on them.

	// staleTerm: the candidate's term is over (§5.1).
	staleTerm objections = 1 << iota
	// votedAlready means that this member has voted for another candidate in the requested term, or already knows that
	// term's leader (§5.2).
	votedAlready
	// logBehind means that the candidate's log is less up to date than this member's, so it may lack a committed entry
	// (§5.4.1). See voteFacts.beforeRecovery for an exception.
	logBehind

	// The remaining reasons to refuse a vote are this library's additions to the paper.

	// notAVoter means that this member does not know the candidate as a voter. The candidate may have been removed, so
	// it must not lead or depose the leader. roster/unknown_peers.go describes how a new voter gets accepted.
	notAVoter
	// leaderIsHeard means that this member has a healthy leader, which a candidate must not disrupt (thesis §4.2.3).
	// Leadership transfers are exempt.
	leaderIsHeard
	// leasePromised means that this member has granted the leader a read lease. It must not vote for anyone else until
	// the lease expires or is released; see lease_reads.go.
	leasePromised
	// diskStalled means that a disk write hangs, so this member could not store a real vote in time. It refuses
	// pre-votes until the write finishes, so that the candidate does not raise the term for nothing.
	diskStalled
	// mayHaveLed refuses to grant the same vote again during a group's first election. The candidate may have won and
	// then lost its disk, and must not lead the same term twice. The usual log comparison can't catch that, because all
	// logs are still empty.
	mayHaveLed
	// goesFirst means that this member is about to campaign itself, and ranks higher than the candidate. To avoid a
	// split vote, it withholds its pre-vote, but only once per candidate; see fast_failover.go.
	goesFirst
	// otherHistory means that the terms of the two logs can't be compared, so the candidate may lack committed
	// entries; see several_recoveries.go.
	otherHistory
)

func (o objections) has(one objections) bool { return o&one != 0 }

// objections returns all reasons to refuse r.
func (v *voteFacts) objections(r *voteRequest) objections {
	return v.byThePaper(r) | v.byExtensions(r)
}

// byThePaper returns the objections of Figure 2's RequestVote RPC. Step 1 refuses an earlier term. Step 2 grants the vote
// if this member has voted for nobody else in the term, and the candidate's log is at least as up to date as its own.
func (v *voteFacts) byThePaper(r *voteRequest) objections {
	switch {
	case r.term < v.term, r.term == v.term && r.pre: // a pre-vote is for a term that has not begun
		return staleTerm
	case v.repeats(r):
		return 0
	case r.term == v.term && (v.votedFor != "" || v.leader != ""):
		return votedAlready
	case r.last.Less(v.last) && !v.beforeRecovery.Less(r.last):
		// Refuse a candidate whose log is less up to date (§5.4.1). The second condition discounts an entry that a
		// forced recovery has just appended to this member's log.
		return logBehind
	}
	return 0
}

// byExtensions returns the reasons to refuse r that this library adds to those of the Raft paper.
func (v *voteFacts) byExtensions(r *voteRequest) (no objections) {
	// invited is true if the request is part of a leadership transfer. Followers trust the request's flag. For a
	// pre-vote, the leader also checks that the sender is the transfer's target.
	invited := r.transfer && !(v.leads && r.pre && v.successor != r.from)
	if v.unknownPeer {
		no |= notAVoter
	}
	if v.hearsLeader && r.term > v.term && !invited {
		no |= leaderIsHeard
	}
	if v.leaseForbids && !v.repeats(r) {
		no |= leasePromised
	}
	if v.stalled && r.pre {
		no |= diskStalled
	}
	if !v.founded && v.repeats(r) {
		no |= mayHaveLed
	}
	if v.better {
		no |= goesFirst
	}
	if v.ledApart {
		no |= otherHistory
	}
	return no
}

// repeats reports whether r retries a vote request that this member has granted, perhaps because the reply was lost. It
// is false once another candidate is known to have won.
func (v *voteFacts) repeats(r *voteRequest) bool {
	return !r.pre && r.term == v.term && v.votedFor == r.from &&
		(v.leader == "" || v.leader == r.from)
}

// ignores reports whether r is dropped without a reply, and without adopting its term.
func (v *voteFacts) ignores(r *voteRequest, no objections) bool {
	// Don't answer a pre-vote if this member wants to campaign first. Nor does a member with a hung disk answer in a
	// group's first election: a refusal would wrongly signal that the group already exists.
	if r.pre {
		return no == goesFirst || (no == diskStalled && !v.founded)
	}
	return no.has(notAVoter|mayHaveLed) || (r.term > v.term && no.has(leaderIsHeard|leasePromised))
}
