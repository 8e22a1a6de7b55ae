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
	// transfer is set if the candidate says that the current leader has asked to be replaced, either in a leadership
	// transfer or because it can't make progress.
	transfer bool
}

// voteFacts holds all the state that decides the answer to one vote request.
type voteFacts struct {
	// The persistent state of Figure 2.
	term     raft.Term
	votedFor raft.PeerID
	last     raft.LogID

	// leader is the current term's leader, or empty if it is unknown.
	leader raft.PeerID
	// beforeRecovery normally equals last. Just after a forced recovery (ResetPeers), it is the entry before the forced
	// configuration, so that a candidate with a longer log can still get this member's vote.
	beforeRecovery raft.LogID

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
	// better is set if this member is about to campaign, and would be the better leader.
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
	// (§5.4.1). Just after a forced recovery, a candidate passes if its log is longer than this member's was before the
	// recovery.
	logBehind

	// The remaining reasons to refuse a vote are this library's additions to the paper.

	// notAVoter means that this member does not know the candidate as a voter. The candidate may have been removed, and
	// must then neither lead nor depose the leader. It is accepted once a known voter confirms its membership, or if no
	// voter disproves it in time; see unknown_peers.go.
	notAVoter
	// leaderIsHeard means that this member has a healthy leader, which a candidate must not disrupt (thesis §4.2.3). It
	// does not apply if the leader is suspected to have failed, is transferring leadership, or reports that it can't
	// make progress.
	leaderIsHeard
	// leasePromised: the leader serves reads because this member has promised to vote for nobody else. The objection
	// ends when the lease expires or is released; see lease_reads.go.
	leasePromised
	// diskStalled means that a disk write hangs, so this member could not store a real vote in time. It refuses
	// pre-votes until the write finishes, so that the candidate does not raise the term for nothing.
	diskStalled
	// mayHaveLed means that a candidate in a group's first election asks again for a vote that it was already granted
	// in this term. It may have won with that vote and then lost its log, and must not lead the same term twice.
	// Comparing logs would not reveal the loss, because all logs are still empty.
	mayHaveLed
	// goesFirst means that this member is about to campaign itself, and ranks higher than the candidate. To avoid a
	// split vote, it withholds its pre-vote, but only once per candidate; see fast_failover.go.
	goesFirst
)

func (o objections) has(one objections) bool { return o&one != 0 }

// objections returns all reasons to refuse r.
func (v *voteFacts) objections(r *voteRequest) objections {
	return v.byThePaper(r) | v.byExtensions(r)
}

// byThePaper returns the objections of Figure 2.
func (v *voteFacts) byThePaper(r *voteRequest) objections {
	switch {
	case r.term < v.term, r.term == v.term && r.pre: // a pre-vote is for a term that has not begun
		return staleTerm
	case v.repeats(r):
		return 0
	case r.term == v.term && (v.votedFor != "" || v.leader != ""):
		return votedAlready
		// Refuse a candidate whose log is less up to date (§5.4.1). beforeRecovery equals v.last except just after a
		// forced recovery, when it leaves out the entry that the recovery appended.
	case r.last.Less(v.last) && !v.beforeRecovery.Less(r.last):
		return logBehind
	}
	return 0
}

// byExtensions returns the reasons to refuse r that this library adds to those of the Raft paper.
func (v *voteFacts) byExtensions(r *voteRequest) (no objections) {
	// invited is true if the leader has asked the candidate to take over. A follower takes the candidate's word for
	// that. The leader itself checks that a pre-vote request comes from the target of its transfer.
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
	return no
}

// repeats reports whether r asks again for a vote that this member has already granted, while no other member is known
// to have won the term. The first reply may have been lost.
func (v *voteFacts) repeats(r *voteRequest) bool {
	return !r.pre && r.term == v.term && v.votedFor == r.from &&
		(v.leader == "" || v.leader == r.from)
}

// ignores reports whether r is dropped without a reply, and without adopting its term.
func (v *voteFacts) ignores(r *voteRequest, no objections) bool {
	// Ignore a pre-vote request if this member wants to campaign first. Also ignore it if this member's disk hangs
	// during a group's first election, because the candidate would take a refusal to mean that the group already
	// exists.
	if r.pre {
		return no == goesFirst || no == diskStalled && !v.founded
	}
	return no.has(notAVoter|mayHaveLed) || r.term > v.term && no.has(leaderIsHeard|leasePromised)
}
