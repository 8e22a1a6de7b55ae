package adminjson

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Cluster is the answer to GET /cluster. Its size does not grow with the number of groups.
type Cluster struct {
	// ID is the process that collected this report.
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster,omitempty"`
	Time    time.Time   `json:"time"`
	// Replicas is the number of replicas that each group should have.
	Replicas  int              `json:"replicas"`
	Health    ClusterHealth    `json:"health"`
	Directory Directory        `json:"directory"`
	Processes []ClusterProcess `json:"processes"` // sorted by zone and ID
	Repair    Repair           `json:"repair"`
	// LastBackup is when the last scheduled backup was reported to any process that answers.
	LastBackup time.Time `json:"last_backup,omitzero"`
}

// ClusterHealth summarizes the health of a cluster. Each problem or warning has a count of affected groups, which may
// be 0.
type ClusterHealth struct {
	OK bool `json:"ok"`
	// Spare is how many more voter failures every group can survive, including the cluster's metadata group.
	Spare    int            `json:"spare"`
	Groups   map[string]int `json:"groups"` // the number of groups in each state
	Problems []HostFinding  `json:"problems,omitempty"`
	Warnings []HostFinding  `json:"warnings,omitempty"`
}

// Directory describes the group that records the processes and groups of a cluster.
type Directory struct {
	// Quorum is true if the lists of processes and groups were just confirmed by a quorum read. Otherwise they may be
	// stale.
	Quorum bool          `json:"quorum"`
	Leader raft.PeerID   `json:"leader,omitempty"`
	Voters []raft.PeerID `json:"voters,omitempty"`
}

// ClusterProcess is one process of a cluster.
type ClusterProcess struct {
	ID      raft.PeerID `json:"id"`
	Addr    string      `json:"addr"`
	Zone    string      `json:"zone,omitempty"`
	State   string      `json:"state"`
	Drained bool        `json:"drained,omitempty"`
	Retired bool        `json:"retired,omitempty"`
	// NoLeaders is true if an operator has asked to keep leaders off this process, with "raftctl drain --leaders".
	NoLeaders bool `json:"no_leaders,omitempty"`
	// Replicas counts the replicas that the process should have, including those being moved to it.
	Replicas int `json:"replicas"`
	Leaders  int `json:"leaders"`
	// Missing is how many of the Replicas the process does not store. It is 0 if the process does not answer.
	Missing int `json:"missing,omitempty"`
}

// The states of a process. A [Member] can have the first three.
const (
	Up     = "up"
	Failed = "failed" // the process answers, but its Host has failed
	Silent = "silent" // the process does not answer
	Dead   = "dead"   // silent for so long that its replicas are rebuilt elsewhere
)

// Repair is the status of a cluster's automatic repair and balancing.
type Repair struct {
	Paused bool `json:"paused"`
	// Waiting says why the cluster's automatic repair is on hold.
	Waiting string `json:"waiting,omitempty"`
	Moves   []Move `json:"moves"` // the moves in progress
	// Pending counts the planned replica or leader moves that have not begun.
	Pending int `json:"pending"`
	// Obstacle says why the last automatic repair failed to move a replica or a leader.
	Obstacle string `json:"obstacle,omitempty"`
}

// Move is a step that changes the members or the leader of a group.
type Move struct {
	Name  string      `json:"name"`
	Group string      `json:"group"` // the group's ID, as in [ClusterGroup]
	Kind  string      `json:"kind"`
	From  raft.PeerID `json:"from,omitempty"`
	To    raft.PeerID `json:"to,omitempty"`
	Phase string      `json:"phase,omitempty"`
}

// ClusterGroups is one page of the answer to GET /cluster/groups.
type ClusterGroups struct {
	// Quorum is true if the list of groups was just confirmed by a quorum read. Otherwise it may be stale.
	Quorum bool           `json:"quorum"`
	Total  int            `json:"total"`          // the number of matching groups on all pages
	Next   string         `json:"next,omitempty"` // empty on the last page
	Groups []ClusterGroup `json:"groups"`
	// Stages is true if /cluster/reserve and /cluster/stage work. Only release 16 needs it: its raftctl reads the field, and its
	// processes refuse those routes for a moment after a bootstrap.
	Stages bool `json:"stages,omitempty"`
}

// ClusterGroup combines the reports of all replicas of a group. /cluster/group and /cluster/create fill in only the
// name, the ID and the replicas.
type ClusterGroup struct {
	Name string `json:"name"`
	// Group is the group's ID. Recreating a group under the same name gives it a new ID.
	Group    raft.GroupID  `json:"group"`
	Replicas []raft.PeerID `json:"replicas,omitempty"`

	State    string        `json:"state,omitempty"` // a node.GroupState, Creating, Deleting or Unlisted
	Leader   raft.PeerID   `json:"leader,omitempty"`
	Voters   []raft.PeerID `json:"voters,omitempty"`
	Learners []raft.PeerID `json:"learners,omitempty"`
	Applied  raft.Index    `json:"applied,omitempty"`
	Sleeping bool          `json:"sleeping,omitempty"`
	Problems []Finding     `json:"problems,omitempty"`
	Warnings []Finding     `json:"warnings,omitempty"`
	// SnapshotBytes is the size of the newest snapshot of the most up-to-date replica.
	SnapshotBytes int64 `json:"snapshot_bytes,omitempty"`
}

// Done is the response to a cluster change that has no other result.
type Done struct {
	Done bool `json:"done"`
}

// Restoring is the kind of health report item for a new group that is waiting for its backup to be restored.
const Restoring = "restoring"

// A group in a cluster can have these states, in addition to those of node.GroupState.
const (
	Creating = "creating"
	Deleting = "deleting"
	// Unlisted means that processes store replicas of the group, but the cluster's directory does not list it.
	Unlisted = "unlisted"
)

// BackupBytesHeader states the size of the backup in a request for /cluster/stage.
const BackupBytesHeader = "Raft-Backup-Bytes"
