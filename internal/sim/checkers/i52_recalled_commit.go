package checkers

import "github.com/jraft-go/jraft/raft"

// Recalled checks invariant I52: a member that starts with a remembered commit index i takes only committed entries for
// committed. Its stored log up to i must equal the committed log.
func (h *History) Recalled(m *Member, i raft.Index) {
	h.Recalls++
	h.Check(i <= h.Commit() && m.Durable.chain(i) == h.committed[i-1].chain, "I52 a recalled entry is committed",
		"m%d starts with the commit index %d, but its log up to there is not committed", m.Index, i)
}
