package raft

import "slices"

// Verification is the result of the last comparison of the members' states, see node.Node.Verify.
// A member that is in none of the lists gave no digest, or runs another version than the majority
// and so may compute digests differently.
type Verification struct {
	// Index is the entry after which the states were compared; 0: they never were.
	Index Index
	// Agreed lists the members whose state is that of a majority of the voters. It is empty if no
	// majority gave the same digest.
	Agreed []PeerID
	// Diverged lists the members whose state is not that of the majority. They count as [NeverLeader],
	// send no snapshots, and refuse backups. They stay in the list until a later comparison finds that
	// they agree with a majority that does not depend on them, or that all voters agree.
	Diverged []PeerID
	// Disputed lists members whose states differ while none is that of a majority. The group can't
	// tell which of them is right. They stay in the list until they are compared with a majority.
	Disputed []PeerID
	// Pending is the index of a later comparison, which is in progress; 0: there is none.
	Pending Index
}

func (v Verification) clone() Verification {
	v.Agreed, v.Diverged = slices.Clone(v.Agreed), slices.Clone(v.Diverged)
	v.Disputed = slices.Clone(v.Disputed)
	return v
}
