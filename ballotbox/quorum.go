// Package ballotbox does the quorum arithmetic of Raft. A program that runs members does not need to import it: start
// with package node.
//
// Each member has one [BallotBox]. Whenever the leader's LogManager learns that its store has synced a write's entry, or a Replicator
// learns that its follower has, Core.countCommit calls [BallotBox.Count]. That raises the commit index if a majority has the entry.
// The BallotBox calls nothing itself: Core.dispatchCommitted in internal/core hands out the committed entries. Package
// fsm comes next, whose StateMachine applies them.
//
// The same quorum rule decides who wins an election, and which heartbeat round proves leadership. In a joint
// configuration, a quorum is a majority of the old voters and a majority of the new voters (§6).
//
// The types have no locks: each is owned by one goroutine.
package ballotbox

import "github.com/jraft-go/jraft/raft"

// Reached returns the highest value that a quorum of the voters has reached, where value returns each voter's value.
// It returns 0 for a configuration without voters. It allocates nothing for up to 9 voters.
func Reached[V ~uint64](c *raft.Configuration, value func(raft.PeerID) V) V {
	v := majorityReached(c.Voters, value)
	if c.Joint() {
		v = min(v, majorityReached(c.Outgoing, value))
	}
	return v
}

func majorityReached[V ~uint64](voters []raft.Peer, value func(raft.PeerID) V) V {
	if len(voters) == 0 {
		return 0
	}
	var stack [9]V
	sorted := stack[:0]
	for i := range voters {
		v := value(voters[i].ID)
		at := len(sorted)
		sorted = append(sorted, v)
		for at > 0 && sorted[at-1] < v {
			sorted[at] = sorted[at-1]
			at--
		}
		sorted[at] = v
	}
	// In descending order, n/2+1 voters have at least the value at position n/2: a majority.
	return sorted[len(voters)/2]
}

// Agreed reports whether has is true for a quorum of the voters.
func Agreed(c *raft.Configuration, has func(raft.PeerID) bool) bool {
	return Reached(c, func(id raft.PeerID) uint64 {
		if has(id) {
			return 1
		}
		return 0
	}) == 1
}
