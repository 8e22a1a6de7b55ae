package core

import "github.com/jraft-go/jraft/raft"

// This file decides whether a candidate gets a vote, or a pre-vote. It changes nothing:
// [Core.onRequestVote] acts on the answer.

// voteRequest is the RequestVote RPC of Figure 2.
type voteRequest struct {
	from raft.PeerID
	term raft.Term
	last raft.LogID // of the candidate's log

	pre      bool // it only asks whether it would get a vote in that term (thesis §9.6)
	transfer bool // its leader wants a successor: it hands over, or is blocked
}

// voteFacts is all that the answer to one request depends on.
type voteFacts struct {
	// The persistent state of Figure 2.
	term     raft.Term
	votedFor raft.PeerID
	last     raft.LogID

	leader         raft.PeerID // of the term; empty: not known
	beforeRecovery raft.LogID  // last, without the entry of a recovery that may be undone

	unknownPeer  bool        // the candidate is no voter as far as this member knows
	hearsLeader  bool        // a leader is alive and not blocked; it may be this member
	leads        bool        // this member is the leader
	successor    raft.PeerID // the voter to which it hands over, if any
	leaseForbids bool        // this member has promised a lease that forbids the vote
	stalled      bool        // a write has been in flight for an election timeout
	founded      bool        // the configuration has had a leader; false after a forced recovery
	better       bool        // this member is about to campaign, and would be the better leader
}

// objections are the reasons to refuse a request. A request without any is granted.
type objections uint16

const (
	// The paper's. Safety depends on these.

	// staleTerm: the candidate's term is over (§5.1).
	staleTerm objections = 1 << iota
	// votedAlready: this member has voted for another in that term, or another has won it (§5.2).
	votedAlready
	// logBehind: the candidate may lack a committed entry (§5.4.1). The entry of a forced recovery
	// after which nobody has led is not committed, and does not count against a longer log.
	logBehind

	// Those of the extensions. They only refuse more.

	// notAVoter: a removed member must not depose the leader, or lead. It ends when a known voter
	// confirms that the candidate is a voter, or when none disproves it: see unknown_peers.go.
	notAVoter
	// leaderIsHeard: no term ends while a majority hears its leader (thesis §4.2.3), unless that
	// leader wants a successor. It ends when the leader is suspected, or says that it is blocked.
	leaderIsHeard
	// leasePromised: the leader serves reads on this member's word that it votes for nobody else. It
	// ends with the lease, or when the leader releases it: see lease_reads.go.
	leasePromised
	// diskStalled: the vote would not be durable in time, so a pre-vote would end the term in vain.
	// It ends with the write.
	diskStalled
	// mayHaveLed: in a group's first election, a vote is not repeated. The candidate may have won
	// with it, and lost its log since. It would look no worse, because every log is still empty.
	// It ends with the term.
	mayHaveLed
	// goesFirst: of two members that are about to campaign, the better one asks first, so they don't
	// split the vote. It holds back one pre-vote from each rival: see fast_failover.go.
	goesFirst
)

func (o objections) has(one objections) bool { return o&one != 0 }

// objections returns what speaks against a request.
func (v *voteFacts) objections(r *voteRequest) objections {
	return v.byThePaper(r) | v.byOurRules(r)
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
		// §5.4.1. The second half adds nothing while beforeRecovery equals last, as it does except just
	// after a forced recovery.
	case r.last.Less(v.last) && !v.beforeRecovery.Less(r.last):
		return logBehind
	}
	return 0
}

// byOurRules returns the objections that the extensions add.
func (v *voteFacts) byOurRules(r *voteRequest) (no objections) {
	// A follower takes the candidate's word that the leader wants a successor, because it hands over
	// or is blocked. The leader itself knows.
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

// repeats reports whether the candidate asks for a vote that it was given, and that still matters.
// The answer may have been lost.
func (v *voteFacts) repeats(r *voteRequest) bool {
	return !r.pre && r.term == v.term && v.votedFor == r.from &&
		(v.leader == "" || v.leader == r.from)
}

// ignores reports whether a request is refused in silence, without a look at its term.
func (v *voteFacts) ignores(r *voteRequest, no objections) bool {
	if r.pre { // in a group's first election, a refusal says that the group has begun already
		return no == goesFirst || no == diskStalled && !v.founded
	}
	return no.has(notAVoter|mayHaveLed) || r.term > v.term && no.has(leaderIsHeard|leasePromised)
}
