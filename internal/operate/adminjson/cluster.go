package adminjson

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Cluster is the answer to GET /cluster. Its size does not grow with the number of groups.
type Cluster struct {
	ID        raft.PeerID      `json:"id"` // of the process that has asked the others
	Cluster   string           `json:"cluster,omitempty"`
	Time      time.Time        `json:"time"`
	Replicas  int              `json:"replicas"` // that each group should have
	Health    ClusterHealth    `json:"health"`
	Directory Directory        `json:"directory"`
	Processes []ClusterProcess `json:"processes"` // by zone and id
	Repair    Repair           `json:"repair"`
}

// ClusterHealth is the verdict on a cluster. A finding that is not about groups counts none.
type ClusterHealth struct {
	OK       bool           `json:"ok"`
	Spare    int            `json:"spare"`  // the least of any group, and of the directory
	Groups   map[string]int `json:"groups"` // by state
	Problems []HostFinding  `json:"problems,omitempty"`
	Warnings []HostFinding  `json:"warnings,omitempty"`
}

// Directory describes the group that records the processes and groups of a cluster.
type Directory struct {
	// Quorum: a majority has just confirmed the lists of processes and groups. Otherwise they are
	// those that the process had last.
	Quorum bool          `json:"quorum"`
	Leader raft.PeerID   `json:"leader,omitempty"`
	Voters []raft.PeerID `json:"voters,omitempty"`
}

// ClusterProcess is one process of a cluster.
type ClusterProcess struct {
	ID        raft.PeerID `json:"id"`
	Addr      string      `json:"addr"`
	Zone      string      `json:"zone,omitempty"`
	State     string      `json:"state"`
	Drained   bool        `json:"drained,omitempty"`
	Retired   bool        `json:"retired,omitempty"`
	NoLeaders bool        `json:"no_leaders,omitempty"` // see raftctl drain --leaders
	Replicas  int         `json:"replicas"`             // that it should have, or is getting
	Leaders   int         `json:"leaders"`
	// Missing is how many of the Replicas it does not store, if it answers.
	Missing int `json:"missing,omitempty"`
}

// The states of a process.
const (
	Up     = "up"
	Failed = "failed" // it answers, and its Host has failed
	Silent = "silent" // it does not answer
	Dead   = "dead"   // it has been silent for so long that its replicas are rebuilt elsewhere
)

// Repair says what a cluster does to mend and balance itself.
type Repair struct {
	Paused   bool   `json:"paused"`
	Waiting  string `json:"waiting,omitempty"`  // why it holds back
	Moves    []Move `json:"moves"`              // under way
	Pending  int    `json:"pending"`            // moves that are planned, and have not begun
	Obstacle string `json:"obstacle,omitempty"` // why a move of the last round was not made
}

// Move is a step that changes the members or the leader of a group.
type Move struct {
	Name  string      `json:"name"`
	Group string      `json:"group"` // its id, as in [ClusterGroup]
	Kind  string      `json:"kind"`
	From  raft.PeerID `json:"from,omitempty"`
	To    raft.PeerID `json:"to,omitempty"`
	Phase string      `json:"phase,omitempty"`
}

// ClusterGroups is one page of the answer to GET /cluster/groups.
type ClusterGroups struct {
	Quorum bool           `json:"quorum"`         // see [Directory]
	Total  int            `json:"total"`          // that pass the filters, on all pages
	Next   string         `json:"next,omitempty"` // empty on the last page
	Groups []ClusterGroup `json:"groups"`
	// Stages: all processes know /cluster/reserve and /cluster/stage.
	Stages bool `json:"stages,omitempty"`
}

// ClusterGroup is a group as all its processes see it. The answers of /cluster/group and
// /cluster/create have only what the directory knows: the name, the id, and the replicas.
type ClusterGroup struct {
	Name     string        `json:"name"`
	Group    raft.GroupID  `json:"group"` // a name that is used again gets another id
	Replicas []raft.PeerID `json:"replicas,omitempty"`

	State    string        `json:"state,omitempty"` // a node.GroupState, or one of those below
	Leader   raft.PeerID   `json:"leader,omitempty"`
	Voters   []raft.PeerID `json:"voters,omitempty"`
	Learners []raft.PeerID `json:"learners,omitempty"`
	Applied  raft.Index    `json:"applied,omitempty"`
	Sleeping bool          `json:"sleeping,omitempty"`
	Problems []Finding     `json:"problems,omitempty"`
	Warnings []Finding     `json:"warnings,omitempty"`
}

// Done is the answer to a change of a cluster that has nothing else to say.
type Done struct {
	Done bool `json:"done"`
}

// Restoring is the kind of the problem of a group that is Creating until it has its backup.
const Restoring = "restoring"

// The states that only the groups of a cluster have.
const (
	Creating = "creating"
	Deleting = "deleting"
	Unlisted = "unlisted" // processes store it, and the directory does not know it
)
