package adminjson

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Status is a member's response to GET /status.
type Status struct {
	ID    raft.PeerID  `json:"id"`
	Group raft.GroupID `json:"group"`
	// Life and Origin distinguish groups that have the same name. Life is a random ID that the first leader chose, and
	// Origin is a checksum of the initial peers.
	Life     string      `json:"life,omitempty"`
	Origin   string      `json:"origin,omitempty"`
	Role     string      `json:"role"`
	Leader   raft.PeerID `json:"leader,omitempty"`
	Term     raft.Term   `json:"term"`
	Sleeping bool        `json:"sleeping,omitempty"`
	Problems []string    `json:"problems"`
	Log      Log         `json:"log"`
	Snapshot *Snapshot   `json:"snapshot,omitempty"`
	ReadTime string      `json:"read_time,omitempty"`
	Membership
	Health *Health `json:"health"`
	// Undelivered counts the events that the state machine has emitted but not yet delivered, once per consumer.
	Undelivered uint64 `json:"undelivered,omitempty"`
	// Store is nil unless the member keeps its state on disk.
	Store *Store `json:"store,omitempty"`
	// EarliestState and EarliestEntry are the fields of node.Metrics with those names.
	EarliestState time.Time `json:"earliest_state,omitzero"`
	EarliestEntry time.Time `json:"earliest_entry,omitzero"`
	Usage

	// The remaining fields are set by admin.PilotHandler.
	Autopilot string `json:"autopilot,omitempty"` // what the autopilot is doing or waiting for
	Starting  bool   `json:"starting,omitempty"`  // the member does not run yet
	// Seeking is true while the machine has found no group to join.
	Seeking bool `json:"seeking,omitempty"`
}

// Hex formats a 64-bit ID as a hexadecimal string, because JavaScript would round it as a JSON number. It returns ""
// for 0.
func Hex(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%x", n)
}

// Log contains the log indexes of a member.
type Log struct {
	First     raft.Index `json:"first"`
	Last      raft.Index `json:"last"`
	Durable   raft.Index `json:"durable"`
	Committed raft.Index `json:"committed"`
	Applied   raft.Index `json:"applied"`
}

// Store is the JSON form of node.StateMetrics.
type Store struct {
	Bytes       int64  `json:"bytes"`
	CacheHits   uint64 `json:"cache_hits"`
	CacheMisses uint64 `json:"cache_misses"`
}

// Usage is the part of node.Metrics that the status of both a member and a Host includes.
type Usage struct {
	LastBackup   time.Time `json:"last_backup,omitzero"`
	ArchiveSince time.Time `json:"archive_since,omitzero"`
	// SlowestCalls lists the commands and queries with the longest mean times, the slowest first.
	SlowestCalls []Call `json:"slowest_calls,omitempty"`
}

// Call summarizes the calls of a command or a query since the member or Host was started.
type Call struct {
	Name string `json:"name"`
	// Kind is "command" or "query".
	Kind        string  `json:"kind"`
	Calls       uint64  `json:"calls"`
	MeanSeconds float64 `json:"mean_seconds"`
}

// Snapshot is the newest snapshot of a member, and the answer to POST /snapshot.
type Snapshot struct {
	Index raft.Index `json:"index"`
	Time  time.Time  `json:"time,omitzero"`
	Bytes int64      `json:"bytes"`
}

// Membership is the response of /members. Only the leader reports membership changes and leadership transfers in
// progress.
type Membership struct {
	Leader     raft.PeerID   `json:"leader,omitempty"`
	Index      raft.Index    `json:"configuration_index"`
	Members    []Member      `json:"members"`
	ChangingTo string        `json:"changing_to,omitempty"`
	CatchingUp []raft.PeerID `json:"catching_up,omitempty"`
	TransferTo raft.PeerID   `json:"transfer_to,omitempty"`
	// CaughtUpTo maps each peer in CatchingUp to the index of the newest entry on its disk.
	CaughtUpTo map[raft.PeerID]raft.Index `json:"caught_up_to,omitempty"`
	// WitnessLog is the size and the size limit of the witness's log. Only the leader and the witness itself report it.
	WitnessLog *WitnessLog `json:"witness_log,omitempty"`

	Version      uint32        `json:"version,omitempty"`
	Descriptions []Description `json:"descriptions,omitempty"`
	Verification *Verification `json:"verification,omitempty"`
}

// Member is one member of a [Membership].
type Member struct {
	ID   raft.PeerID `json:"id"`
	Addr string      `json:"addr"`
	// Role is "voter", "learner" or, during a membership change, "leaving voter".
	Role     string `json:"role"`
	Priority int    `json:"priority,omitempty"`
	// Witness is true if the member is a witness, which has no state machine. Its Priority is reported as 0.
	Witness bool `json:"witness,omitempty"`
	// State is [Up], [Silent] or [Failed], as the reporting member sees it. It is empty if that member can't tell, and in
	// the response of /members.
	State string `json:"state,omitempty"`
	// The remaining fields describe the member's progress. A leader reports them for all members, and a follower only
	// for itself.
	Durable   raft.Index `json:"durable,omitempty"` // the newest entry that is on its disk
	Applied   raft.Index `json:"applied,omitempty"`
	LastHeard string     `json:"last_heard,omitempty"`
	Problems  []string   `json:"problems,omitempty"`
}

// WitnessLog describes the entries that a witness retains for a full voter that is down or behind. It has their size,
// and the limit on that size.
type WitnessLog struct {
	Bytes int64 `json:"bytes"`
	Limit int64 `json:"limit"`
}

// URLLabel is the label with the admin URL of a member; see admin.URLLabel.
const URLLabel = "admin-url"

// Description is the JSON form of [raft.Description]: the version and labels of a member.
type Description struct {
	ID      raft.PeerID       `json:"id"`
	Version uint32            `json:"version,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
}

// Verification is the last comparison of the members' states, and the answer to POST /verify.
type Verification struct {
	Index     raft.Index    `json:"index"`
	Agreed    []raft.PeerID `json:"agreed,omitempty"`
	Diverged  []raft.PeerID `json:"diverged,omitempty"`
	Disputed  []raft.PeerID `json:"disputed,omitempty"`
	Unchecked []raft.PeerID `json:"unchecked,omitempty"`
}
