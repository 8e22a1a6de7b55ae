package adminjson

import "github.com/jraft-go/jraft/raft"

// Health is the JSON form of node.Health.
type Health struct {
	OK          bool          `json:"ok"`
	Leads       bool          `json:"leads"`
	CanCommit   bool          `json:"can_commit"`
	Spare       int           `json:"spare"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	Problems    []Finding     `json:"problems,omitempty"`
	Warnings    []Finding     `json:"warnings,omitempty"`
}

// Finding is the JSON form of node.Finding.
type Finding struct {
	Member raft.PeerID `json:"member,omitempty"`
	Kind   string      `json:"kind"`
	Text   string      `json:"text"`
}

// String returns the finding in one line.
func (f Finding) String() string {
	if f.Member == "" {
		return f.Text
	}
	return string(f.Member) + ": " + f.Text
}

// Probe is the answer of /healthz and /readyz.
type Probe struct {
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
}

// Failure is the answer to a request that has failed.
type Failure struct {
	Error string `json:"error"`
	// Code identifies the cause for programs. A code never changes its meaning. Release 16 sends none.
	Code string `json:"code,omitempty"`
	// Changed says whether the request took effect despite the error: "no", "yes" or "maybe".
	Changed string `json:"changed"`
	Next    string `json:"next,omitempty"`
}

// These are the codes of a [Failure] that other packages than admin use. docs/reference/ADMIN_API.md lists all codes.
const (
	CodeNoGroup     = "no-group"
	CodePassword    = "password"
	CodeStarting    = "starting"
	CodeStopped     = "stopped"
	CodeUnreachable = "unreachable"
)
