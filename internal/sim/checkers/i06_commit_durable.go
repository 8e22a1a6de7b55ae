package checkers

import "github.com/jraft-go/jraft/raft"

// commitDurable is I6 (§5.3): a log entry is committed once the leader that created the entry has
// replicated it on a majority of the servers. Thesis §10.2.1 adds that the leader's own disk need
// not be among them.
//
// When a leader moves its commit index, the disks of a quorum must hold its log up to there at that
// very moment. The quorum is counted from the disks, not from what the leader was told.
//
// If the leader has appended a new configuration in the same step, a quorum of either the old or the new configuration
// is enough. If only the new one has a quorum, the old configuration's own entry must be committed, or durable on an
// old quorum.
func (h *History) commitDurable(s *step, i raft.Index, term raft.Term) {
	onQuorum := func(c *raft.Configuration, i raft.Index) bool {
		chain := s.m.Current.chain(i)
		return Quorum(c, func(id raft.PeerID) bool {
			return h.counts(c, id, func(n *Member) bool { return h.durableChain(n, i) == chain })
		})
	}
	if onQuorum(s.config, i) {
		h.overlaps(s.m, s.config, term, "commits")
		return
	}
	now := s.m.Configuration()
	h.Check(now != s.config && s.config.Index <= i && onQuorum(now, i) &&
		(s.config.Index <= h.Commit() || onQuorum(s.config, s.config.Index)),
		"I6 commit is durable on a quorum",
		"m%d commits %d, which is on the disks of a quorum neither of %v nor of %v", s.m.Index, i,
		s.config, now)
}

// durableChain returns the hash of the member's durable log up to index i, or 0 if that log is shorter. Entries that a
// durable snapshot covers count as part of the log, because a restart resets the log to the snapshot.
func (h *History) durableChain(m *Member, i raft.Index) uint64 {
	if i > 0 && i <= m.newestSnapshot {
		return h.committed[i-1].chain
	}
	return m.Durable.chain(i)
}
