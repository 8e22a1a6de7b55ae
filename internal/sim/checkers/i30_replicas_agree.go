package checkers

import "github.com/jraft-go/jraft/raft"

// replicasAgree checks invariant I30 (§2) at the end of a run, when all members have caught up: their logs and their
// state machines must be identical.
func (h *History) replicasAgree(
	group []*Member, back []Shadow, applied []raft.Index, state []uint64,
) {
	commit := h.Commit()
	for i, m := range group {
		h.Check(applied[i] == commit && m.Durable.Last() == commit &&
			m.Durable.chain(commit) == h.committed[commit-1].chain, "I30 replicas agree",
			"m%d has applied %d of its log, has %d on disk, and %d are committed; or its log differs",
			m.Index, applied[i], m.Durable.Last(), commit)
		h.Check(m.Witness || state[i] == h.StateAt(commit).Hash, "I30 replicas agree",
			"m%d: the state differs from the result of the log", m.Index)
		h.Check(back[i].Same(&m.Durable), "I30 replicas agree",
			"m%d: the store holds %v and %d entries, written were %v and %d", m.Index, back[i].Hard,
			back[i].Last(), m.Durable.Hard, m.Durable.Last())
	}
}
