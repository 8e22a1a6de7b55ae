package repair

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Status describes the [Loop] of one process. Only the leader of the directory group is Active. On other processes only
// the counters are set.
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

	Moves   []Move `json:"moves,omitempty"`   // steps in progress, sorted by group
	Pending int    `json:"pending,omitempty"` // steps of this round that have not ended
	// Skipped counts the groups that the last round had to leave as they were.
	Skipped int `json:"skipped,omitempty"`
	// Obstacle is the first failure of the last round, or else why the round skipped a group. It begins with the
	// group's ID, if it concerns a group. A successful step clears it.
	Obstacle string `json:"obstacle,omitempty"`

	// Rounds, Done and Failed count the rounds, successful steps and failed steps since the process started.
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
