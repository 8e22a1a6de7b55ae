package adminjson

import "github.com/jraft-go/jraft/raft"

// HostStatus is the answer of a Host to GET /status.
type HostStatus struct {
	Process
	Health HostHealth `json:"health"`
	// Clustered is true if package cluster runs the process, which then serves /cluster.
	Clustered bool `json:"clustered,omitempty"`
	Usage
}

// Process is the JSON form of node.HostStatus.
type Process struct {
	ID      raft.PeerID  `json:"id"`
	Cluster string       `json:"cluster,omitempty"`
	Addr    string       `json:"addr"`
	Drained bool         `json:"drained,omitempty"`
	Retired bool         `json:"retired,omitempty"`
	Groups  *GroupCounts `json:"groups"` // nil if the response is not from a Host
	Fault   string       `json:"fault,omitempty"`
}

// GroupCounts counts the groups of a Host by status.
type GroupCounts struct {
	Running    int `json:"running"`
	Failed     int `json:"failed"`
	Unstarted  int `json:"unstarted"`
	Leading    int `json:"leading"`
	Leaderless int `json:"leaderless"`
	Sleeping   int `json:"sleeping"`
}

// HostHealth is the JSON form of node.HostHealth.
type HostHealth struct {
	OK        bool           `json:"ok"`
	CanCommit bool           `json:"can_commit"`
	Ready     bool           `json:"ready"`
	Spare     int            `json:"spare"`
	Groups    map[string]int `json:"groups"` // the number of groups in each state
	Problems  []HostFinding  `json:"problems,omitempty"`
	Warnings  []HostFinding  `json:"warnings,omitempty"`
}

// HostFinding is a health problem or warning that several groups share.
type HostFinding struct {
	Finding
	Groups   int            `json:"groups"`
	Examples []raft.GroupID `json:"examples,omitempty"`
}

// GroupList is one page of the answer to GET /groups.
type GroupList struct {
	ID     raft.PeerID            `json:"id"`
	Total  int                    `json:"total"`          // the number of matching groups on all pages
	Next   raft.GroupID           `json:"next,omitempty"` // empty on the last page
	Groups []GroupRow             `json:"groups"`
	Addrs  map[raft.PeerID]string `json:"addrs,omitempty"` // the addresses of the members on this page
}

// GroupRow is what a Host says about one of its groups.
type GroupRow struct {
	Group    raft.GroupID `json:"group"`
	State    string       `json:"state"` // a node.GroupState
	Leader   raft.PeerID  `json:"leader,omitempty"`
	Sleeping bool         `json:"sleeping,omitempty"`

	Role    string     `json:"role,omitempty"`
	Life    string     `json:"life,omitempty"`
	Term    raft.Term  `json:"term,omitempty"`
	Applied raft.Index `json:"applied,omitempty"`
	// SnapshotBytes is the size of the replica's newest snapshot.
	SnapshotBytes int64 `json:"snapshot_bytes,omitempty"`
	// Spare is how many more voters the group can lose and stay available. It is nil unless this replica is the leader.
	Spare       *int          `json:"spare,omitempty"`
	Index       raft.Index    `json:"configuration_index,omitempty"`
	Voters      []raft.PeerID `json:"voters,omitempty"`
	Learners    []raft.PeerID `json:"learners,omitempty"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	Problems    []Finding     `json:"problems,omitempty"`
	Warnings    []Finding     `json:"warnings,omitempty"`
}
