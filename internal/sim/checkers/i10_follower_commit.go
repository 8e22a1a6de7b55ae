package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// followerCommit is I10 (§5.3, Figure 2): if leaderCommit > commitIndex, set commitIndex =
// min(leaderCommit, index of last new entry).
//
// A message with entries proves that the follower's log agrees with the leader's up to the last of
// them, and no further: what follows in the follower's log may be of another leader. A snapshot
// proves what it covers. The checker derives that bound from the messages received and from the
// leader's recorded log. A follower's commit index may not pass it.
func (h *History) followerCommit(s *step) {
	allowed := s.m.proved.upTo
	if s.m.proved.term != s.after.Term {
		s.m.proved = proof{term: s.after.Term}
	}
	if r := s.out.Restore; r != nil { // a snapshot covers only committed entries, which the leader has (§5.4)
		allowed = max(allowed, r.Last.Index)
	}
	for _, msg := range s.received {
		if r, ok := msg.Body.(*message.Relay); ok { // it has only committed entries, which the leader has (I79)
			allowed = max(allowed, r.Prev.Index+raft.Index(len(r.Entries)))
		}
		b, ok := msg.Body.(*message.AppendEntries)
		l := h.leaders[msg.Term]
		if !ok || l == nil || l.m.ID != msg.From {
			continue
		}
		// A member with an almost full disk appends only some of the entries.
		i := min(b.Prev.Index+raft.Index(len(b.Entries)), s.m.Current.Last())
		if i < b.Prev.Index || s.m.Current.chain(i) != l.chain(i) {
			continue
		}
		allowed = max(allowed, i)
		if msg.Term == s.after.Term {
			s.m.proved.upTo = max(s.m.proved.upTo, i)
		}
	}
	if s.before.Role == core.Leader || s.after.Role == core.Leader ||
		s.after.Committed == s.before.Committed {
		return
	}
	h.Check(s.after.Committed <= allowed, "I10 follower commit is verified",
		"m%d commits %d, its leader has proved only %d", s.m.Index, s.after.Committed, allowed)
}

// proof is the index up to which the leader of a term has proven to a member that their logs match.
type proof struct {
	term raft.Term
	upTo raft.Index
}
