package admin

import (
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func healthOf(h node.Health) *adminjson.Health {
	return &adminjson.Health{
		OK: h.OK(), Leads: h.Leads, CanCommit: h.CanCommit, Spare: h.Spare, Unconfirmed: h.Unconfirmed,
		Problems: clusterhealth.Findings(h.Problems), Warnings: clusterhealth.Findings(h.Warnings),
	}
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
