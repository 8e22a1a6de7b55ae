package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// followerCommit checks invariant I10 (§5.3, Figure 2): if leaderCommit > commitIndex, set commitIndex =
// min(leaderCommit, index of last new entry).
//
// An AppendEntries request or a snapshot shows that the follower's log matches the leader's only up to the last index
// that it covers. Later entries may come from another leader. The checker computes that index from the received
// messages and the leader's log, and requires that the follower does not commit beyond it.
func (h *History) followerCommit(s *step) {
	allowed := s.m.proved.upTo
	if s.m.proved.term != s.after.Term {
		s.m.proved = proof{term: s.after.Term}
	}
	// The follower may commit up to the end of an installed snapshot, because a snapshot covers only committed entries
	// (§5.4).
	if r := s.out.Restore; r != nil {
		allowed = max(allowed, r.Last.Index)
	}
	for _, msg := range s.received {
		// The follower may commit the entries that a witness relays to it, because a witness relays only committed
		// entries.
		if r, ok := msg.Body.(*message.Relay); ok {
			allowed = max(allowed, r.Prev.Index+raft.Index(len(r.Entries)))
		}
		b, ok := msg.Body.(*message.AppendEntries)
		l := h.leaders[msg.Term]
		if !ok || l == nil || l.m.ID != msg.From {
			continue
		}
		// The end of a gap also proves the gap's marker.
		if i, gap := h.gaps[b.Prev]; gap && s.m.Current.chain(i) == l.chain(i) {
			allowed = max(allowed, i)
			if msg.Term == s.after.Term {
				s.m.proved.upTo, s.m.proved.gap = max(s.m.proved.upTo, i), b.Prev
			}
		}
		// Cap the index at the end of the member's log, because a member with an almost full disk appends only some of
		// the request's entries.
		i := min(b.Prev.Index+raft.Index(len(b.Entries)), s.m.Current.Last())
		if i < b.Prev.Index || s.m.Current.chain(i) != l.chain(i) {
			continue
		}
		allowed = max(allowed, i)
		if msg.Term == s.after.Term {
			s.m.proved.upTo = max(s.m.proved.upTo, i)
		}
	}
	if p := &s.m.proved; p.gap == s.out.Write.Reset {
		p.upTo = max(p.upTo, p.gap.Index)
	}
	if s.before.Role == core.Leader || s.after.Role == core.Leader ||
		s.after.Committed == s.before.Committed {
		return
	}
	h.Check(s.after.Committed <= allowed, "I10 follower commit is verified",
		"m%d commits %d, its leader has proved only %d", s.m.Index, s.after.Committed, allowed)
}

// proof records up to which index a follower's log is known to match the leader's in one term.
type proof struct {
	term raft.Term
	upTo raft.Index
	// gap is the end of a gap that the leader has offered. It is proved once the follower appends it.
	gap raft.LogID
}
