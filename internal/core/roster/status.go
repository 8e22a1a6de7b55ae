package roster

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Status is what operators see of a roster.
type Status struct {
	// ChecksUnknownPeer is set once this member has asked the voters about an unknown peer that tries to lead. Contact
	// with a leader clears the flag.
	ChecksUnknownPeer bool
	// AcceptedUnknown is the last peer that this member accepted as a leader or candidate without being able to confirm
	// that the peer is a voter.
	AcceptedUnknown raft.PeerID
	// Superseded is set if this member bootstrapped a group, and abandoned it on learning that the group already
	// existed.
	Superseded bool
	// Relocated lists the members that answer at addresses other than the configured ones.
	Relocated []raft.Peer
	// Avoided lists the members whose configured addresses must not be dialed, with those addresses; see copies.go. It includes
	// this member, if that has moved.
	Avoided []raft.Peer
	// MismatchedPeers lists the peers from another group of the same name; see group_identity.go.
	MismatchedPeers []raft.PeerID
	// DoubtedPeers lists the callers that this empty member ignores, because none of Identity.Peers answers for their group.
	// DoubtingPeers lists the peers that ignore this leader for that reason. See other_deployments.go.
	DoubtedPeers, DoubtingPeers []raft.PeerID
	// Refused lists peers whose messages this member has rejected, up to a fixed number of peers. It must not be
	// modified.
	Refused []Refused
	// Refusals counts all refused messages.
	Refusals uint64
	// ContradictedBy names a leader whose log contradicts entries that this member has committed, or may lack its writes.
	ContradictedBy raft.PeerID
	// Survivors has the results of the last call of [View.CompareLogs].
	Survivors []Survivor
}

// Status returns a copy of the roster's findings.
func (v *View) Status() Status {
	return Status{
		ChecksUnknownPeer: v.peerCheck.isOpen, AcceptedUnknown: v.acceptedUnknown, Superseded: v.superseded(),
		Relocated: v.addresses.RelocatedIn(v.configuration()), Avoided: v.avoidedPeers(), MismatchedPeers: v.MismatchedPeers(),
		DoubtedPeers: v.doubtedPeers(), DoubtingPeers: v.DoubtingPeers(),
		Refused: slices.Clip(v.refused), Refusals: v.refusals,
		ContradictedBy: v.contradictedBy(), Survivors: slices.Clone(v.survivors),
	}
}

// Summary detects important changes of a [Status] without allocating, unless the roster has a problem.
func (v *View) Summary() (refused, avoided int, acceptedUnknown raft.PeerID) {
	return len(v.refused), len(v.avoidedPeers()), v.acceptedUnknown
}

// HasProblem reports whether the roster has a finding that only the full [Status] can describe.
func (v *View) HasProblem() bool {
	return v.superseded() || v.contradictedBy() != "" ||
		len(v.MismatchedPeers())+len(v.DoubtingPeers())+len(v.addresses.RelocatedIn(v.configuration())) > 0
}
