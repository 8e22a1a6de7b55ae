package service

import (
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Status is what a member knows about the group, without asking the others.
type Status struct {
	ID      raft.PeerID `json:"id"`
	Role    string      `json:"role"`
	Term    raft.Term   `json:"term"`
	Leader  raft.PeerID `json:"leader,omitempty"`
	Applied raft.Index  `json:"applied"`           // the index of the last applied entry
	Removed bool        `json:"removed,omitempty"` // the member was removed from the group
	// Changing is true on the leader while a membership change is in progress.
	Changing bool       `json:"changing,omitempty"`
	Members  []Member   `json:"members"`
	First    raft.Index `json:"first"`              // the index of the oldest entry in the log
	Restored raft.Index `json:"restored,omitempty"` // the last index of the latest restored snapshot
}

// Member is one member, as another one sees it.
type Member struct {
	ID raft.PeerID `json:"id"`
	// Addr is the member's Raft address.
	Addr string `json:"addr"`
	// HTTP is the address at which the member serves clients.
	HTTP  string     `json:"http"`
	Vote  bool       `json:"vote"`            // false for a learner
	Match raft.Index `json:"match,omitempty"` // the member's last durable index, or 0 if unknown
}

func (m *member) status(w http.ResponseWriter, _ *http.Request) {
	s := m.node.Status()
	reply(w, Status{
		ID:       s.ID,
		Role:     s.Role.String(),
		Term:     s.Term,
		Leader:   s.Leader.ID,
		Applied:  s.Applied,
		Removed:  s.Removed,
		Changing: s.PendingChange != nil,
		Members:  members(s, m.options),
		First:    s.First,
		Restored: raft.Index(m.counter.restored.Load()),
	})
}

func members(s node.Status, o Options) (list []Member) {
	for _, p := range s.Configuration.Members() {
		m := Member{ID: p.ID, Addr: p.Addr, HTTP: o.HTTPAddr(p), Vote: s.Configuration.IsVoter(p.ID)}
		if p.ID == s.ID {
			m.Match = s.Durable
		}
		if i := slices.IndexFunc(s.Peers, func(q node.PeerStatus) bool { return q.ID == p.ID }); i >= 0 {
			m.Match = s.Peers[i].Match
		}
		list = append(list, m)
	}
	return list
}
