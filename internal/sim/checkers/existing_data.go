package checkers

import "github.com/jraft-go/jraft/raft"

// BeginWithData records that the group begins with the snapshot start, whose state has the given hash. The checkers regard
// that snapshot as a committed entry 1.
func (h *History) BeginWithData(start raft.SnapshotMeta, hash uint64) {
	e, _ := raft.MakeEntry(nil, start.Last.Term, 1, raft.EntryConfiguration, raft.EncodeConfiguration(start.Configuration))
	var log Shadow
	log.Append(&e)
	h.committed, h.existingData = []commitment{{slot: log.log[0], leaderTerm: e.Term}}, hash
}

// startsEmpty reports whether a state is that of a founder that has lost its disk, and has applied no entry since.
func (h *History) startsEmpty(m *Member, at raft.Index, got *State) bool {
	return h.existingData != 0 && m.Index == 0 && m.LostBefore() && at == 1 && got.Hash == 0
}
