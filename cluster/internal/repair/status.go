package repair

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Status is what the [Loop] of one process does. Only that of the directory's leader is Active; the
// others have nothing but the counters.
type Status struct {
	Active      bool `json:"active"`
	Paused      bool `json:"paused,omitempty"`
	Partitioned bool `json:"blind,omitempty"` // much is silent, so nothing is changed
	// Waiting says why something is held back. Empty: nothing is.
	Waiting string        `json:"waiting,omitempty"`
	Silent  []raft.PeerID `json:"silent,omitempty"` // the dead among them
	Dead    []raft.PeerID `json:"dead,omitempty"`

	Moves   []Move `json:"moves,omitempty"`   // under way, by group
	Pending int    `json:"pending,omitempty"` // steps of this round that have not ended
	// Skipped counts the groups that the last round had to leave as they were.
	Skipped int `json:"skipped,omitempty"`
	// Obstacle is the first failure of the last round, or else why that found nothing to do for a
	// group. It begins with the group's id, if it concerns one. A step that succeeds ends it.
	Obstacle string `json:"obstacle,omitempty"`

	// These count since the process was started. Each round asks all processes about all groups.
	Rounds uint64 `json:"rounds"`
	Done   uint64 `json:"done"` // steps
	Failed uint64 `json:"failed"`
}

// Move is a step that is under way. Package placement documents the kinds.
type Move struct {
	Group raft.GroupID `json:"group"`
	Kind  string       `json:"kind"`
	From  raft.PeerID  `json:"from,omitempty"`
	To    raft.PeerID  `json:"to,omitempty"`
	Phase string       `json:"phase"`
	Since time.Time    `json:"since"`
}
