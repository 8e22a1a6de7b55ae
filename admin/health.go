package admin

import (
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// health is a [node.Health] in JSON.
type health struct {
	OK          bool          `json:"ok"`
	Leads       bool          `json:"leads"`
	CanCommit   bool          `json:"can_commit"`
	Spare       int           `json:"spare"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	Problems    []finding     `json:"problems,omitempty"`
	Warnings    []finding     `json:"warnings,omitempty"`
}

type finding struct {
	Member raft.PeerID `json:"member,omitempty"`
	Kind   string      `json:"kind"`
	Text   string      `json:"text"`
}

func healthOf(h node.Health) health {
	return health{
		OK: h.OK(), Leads: h.Leads, CanCommit: h.CanCommit, Spare: h.Spare, Unconfirmed: h.Unconfirmed,
		Problems: findingsOf(h.Problems), Warnings: findingsOf(h.Warnings),
	}
}

func findingsOf(list []node.Finding) (out []finding) {
	for _, f := range list {
		out = append(out, finding(f))
	}
	return out
}

// problemsOf returns the texts of one member's problems. It is never nil.
func problemsOf(id raft.PeerID, h node.Health) []string {
	out := []string{}
	for _, f := range h.Problems {
		if f.Member == id {
			out = append(out, f.Text)
		}
	}
	return out
}
