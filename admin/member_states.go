package admin

import (
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// memberStates returns the [adminjson.Member].State of the members about which n has evidence. A member is up only if n
// has heard it. The absence of a problem is not enough.
func memberStates(n *node.Node, s *node.Status, h node.Health) map[raft.PeerID]string {
	states := map[raft.PeerID]string{s.ID: adminjson.Up}
	heard, silent := handle.Open(n).VotersWithoutLeader()
	if s.Leader.ID != "" {
		heard = append(heard, s.Leader.ID)
	}
	for i := range s.Peers {
		// LastHeard is no evidence, because a new leader counts it from the election.
		switch p := &s.Peers[i]; {
		case p.Unreachable != nil:
			silent = append(silent, p.ID)
		case p.Match > 0 || p.InstallingBytes > 0:
			heard = append(heard, p.ID)
		}
	}
	for _, f := range h.Problems {
		switch {
		case f.Member == s.ID && (f.Kind == verdicts.Failed || f.Kind == verdicts.Stopped):
			// The status of a member that has ended says what the member knew before.
			return map[raft.PeerID]string{s.ID: adminjson.Failed}
		// A leader also calls a member unreachable if that member answers, and only one of its streams is broken.
		case f.Kind == verdicts.Silent || (f.Kind == verdicts.Unreachable && !h.Leads):
			silent = append(silent, f.Member)
		}
	}
	for _, id := range heard {
		states[id] = adminjson.Up
	}
	for _, id := range silent {
		states[id] = adminjson.Silent
	}
	return states
}
