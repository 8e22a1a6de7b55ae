package repair

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Status describes one process's repair [Loop]. The loop is Active only on the leader of the directory group. Elsewhere
// only the counters are set.
type Status struct {
	Active      bool `json:"active"`
	Paused      bool `json:"paused,omitempty"`
	Partitioned bool `json:"blind,omitempty"` // a network partition is suspected, so nothing is changed
	// Waiting says why repairs or rebalancing are delayed. It is empty if they aren't.
	Waiting string `json:"waiting,omitempty"`
	// Silent lists the processes that did not answer the last poll, including those already declared dead.
	Silent []raft.PeerID `json:"silent,omitempty"`
	Dead   []raft.PeerID `json:"dead,omitempty"`
	// Crashing lists the processes that have been in a crash loop for DeadAfter.
	Crashing []raft.PeerID `json:"crashing,omitempty"`
	// Restarting lists the processes that restart often.
	Restarting []raft.PeerID `json:"restarting,omitempty"`
	// Full lists the processes that report [Pulse.Full]. Only the leader's own process reads it.
	Full []raft.PeerID `json:"-"`

	Moves []Move `json:"moves,omitempty"` // steps in progress, sorted by group
	// Pending counts the planned repair steps that have not finished.
	Pending int `json:"pending,omitempty"`
	// Skipped counts the groups that the last repair pass could not act on.
	Skipped int `json:"skipped,omitempty"`
	// Obstacle is the first error of the last repair pass, or else the reason for skipping a group. It starts with the
	// affected group's ID, if any. A successful repair step clears it.
	Obstacle string `json:"obstacle,omitempty"`

	// Rounds counts the repair passes since the process started. Done and Failed count their steps.
	Rounds uint64 `json:"rounds"`
	Done   uint64 `json:"done"`
	Failed uint64 `json:"failed"`
}

// Move describes a repair or rebalancing step in progress. Package placement documents the values of Kind.
type Move struct {
	Group raft.GroupID `json:"group"`
	Kind  string       `json:"kind"`
	From  raft.PeerID  `json:"from,omitempty"`
	To    raft.PeerID  `json:"to,omitempty"`
	Phase string       `json:"phase"`
	Since time.Time    `json:"since"`
}
