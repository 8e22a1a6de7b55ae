package raft

import "slices"

// Verification is the result of the last comparison of the members' states, see node.Node.Verify.
// A member that is in none of the lists gave no digest, or runs another version than the majority
// and so may compute digests differently.
type Verification struct {
	// Index is the entry after which the states were compared, or 0 if they never were.
	Index Index
	// Agreed lists the members whose state is that of a majority of the voters. It is empty if no
	// majority gave the same digest.
	Agreed []PeerID
	// Diverged lists the members whose state differs from the majority's. They count as [NeverLeader], send no
	// snapshots, and refuse to take backups. They stay in the list until a later comparison finds that they agree with
	// a majority of voters that have not diverged, or that all voters agree.
	//
	// A removal repairs nothing, so in a [Configuration] the list also has former members. The result of
	// node.Node.Verify omits them.
	Diverged []PeerID
	// Disputed lists the members whose states differ while no state has a majority. The group can't tell which of them
	// is right. They stay in the list until they are compared with a majority.
	Disputed []PeerID
	// Pending is the index of a later comparison that is in progress, or 0 if there is none.
	Pending Index
}

func (v Verification) clone() Verification {
	v.Agreed, v.Diverged = slices.Clone(v.Agreed), slices.Clone(v.Diverged)
	v.Disputed = slices.Clone(v.Disputed)
	return v
}
