package core

import (
	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/raft"
)

// This file tells a Replicator which snapshots its follower may get. In the paper, a follower gets the newest snapshot
// if and only if it needs compacted entries. These methods of [asLeader] let the extensions change that rule.

func (l asLeader) Stateless() bool                       { return l.c.stateless() }
func (l asLeader) FirstToOffer() raft.Index              { return l.c.firstToOffer() }
func (l asLeader) WithholdsSnapshot(id raft.PeerID) bool { return l.c.skipWithholds(id) }

// MayInstall reports whether a peer may be told to install a snapshot. A peer that is configured as a witness must first
// have said that it runs as one, because otherwise it would download the whole state in vain.
func (l asLeader) MayInstall(id raft.PeerID) bool {
	c := l.c
	meant, _ := c.intended(id)
	return (!isWitness(meant) || c.peer(id).witness.Limit > 0) && !c.isOutgoingWitness(id)
}

// SendsSnapshotFirst applies the rule of empty_members.go.
func (l asLeader) SendsSnapshotFirst(id raft.PeerID) bool {
	c := l.c
	meant, _ := c.intended(id)
	isFull := !isWitness(meant) && !c.isOutgoingWitness(id)
	canSupply := !c.stateless() && c.firstToOffer() != metadata.NoSnapshot
	return c.o.SnapshotFirst && isFull && canSupply
}

// Save lifts the rate limit of [Core.saveAgain] for an urgent request.
func (l asLeader) Save(urgent bool) {
	if urgent {
		l.c.saveAgainAt = 0
	}
	l.c.saveAgain()
}
