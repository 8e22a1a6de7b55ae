package remote

import (
	"encoding/json"
	"strings"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// Status is the answer of a member that was asked about its group.
type Status struct {
	adminjson.Status
	raw json.RawMessage
}

// MarshalJSON returns what the member has answered.
func (s *Status) MarshalJSON() ([]byte, error) { return s.raw, nil }

// UnmarshalJSON decodes a status. It escapes line breaks in strings, so that a member can't inject rows into a table.
func (s *Status) UnmarshalJSON(data []byte) error {
	return json.Unmarshal([]byte(oneLine.Replace(string(data))), &s.Status)
}

// Names lists the members with their roles.
func (s *Status) Names() string {
	var list []string
	for _, m := range s.Members {
		list = append(list, string(m.ID)+" ("+RoleOf(&m, m.Role)+")")
	}
	return strings.Join(list, ", ")
}

// RoleOf returns the role to display for a member, such as "voter", "witness" or "witness, learner".
func RoleOf(m *adminjson.Member, role string) string {
	switch {
	case !m.Witness:
		return role
	case role == "voter" || role == "follower":
		return "witness"
	}
	return "witness, " + role
}

// MemberWith returns the member with the given ID, or the zero value if there is none.
func (s *Status) MemberWith(id raft.PeerID) adminjson.Member {
	for _, m := range s.Members {
		if m.ID == id {
			return m
		}
	}
	return adminjson.Member{}
}

// asHost converts a member's status to the report format of a multi-group process, so that the same code can handle
// both.
func (s *Status) asHost(addr string) *Host {
	r := &Replica{Status: s, GroupRow: adminjson.GroupRow{
		Group: s.Group, Life: s.Life, Leader: s.Leader, Term: s.Term, Applied: s.Log.Applied,
		Index: s.Index,
	}}
	for _, m := range s.Members {
		if m.Role == "learner" {
			r.Learners = append(r.Learners, m.ID)
		} else {
			r.Voters = append(r.Voters, m.ID)
		}
	}
	verdict := s.Verdict()
	r.Problems, r.Warnings, r.Unconfirmed = verdict.Problems, verdict.Warnings, verdict.Unconfirmed
	if s.Role == "leader" {
		r.Spare = &verdict.Spare
	}
	return &Host{Process: adminjson.Process{ID: s.ID}, addr: addr, replicas: []*Replica{r}}
}

// Verdict returns the health report in the member's status. A status without one must not pass for healthy.
func (s *Status) Verdict() *adminjson.Health {
	if s.Health == nil {
		return &adminjson.Health{Problems: []Finding{{Member: s.ID, Text: "sends no health report: use the raftctl of its release"}}}
	}
	return s.Health
}

// oneLine doubles the backslash of each \n and \t in JSON text. The decoded strings then contain these escape sequences
// instead of real newlines and tabs, so they print on one line.
var oneLine = strings.NewReplacer(`\\`, `\\`, `\n`, `\\n`, `\t`, `\\t`)

// Join formats a list of IDs.
func Join(ids []raft.PeerID, separator string) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, string(id))
	}
	return strings.Join(texts, separator)
}
