package checkers

import "github.com/jraft-go/jraft/raft"

// noLostWrite checks invariant I25 (§5.4): committed entries are durable. At the end of a run, every acknowledged write
// must be on every member's disk, at the index that its client was told. The only exception is a forced recovery
// (ResetPeers), which loses the writes that no survivor had.
func (h *History) noLostWrite(group []*Member) {
	for _, o := range h.ops {
		if !o.Write || o.Chunk || o.Fate != Acked || o.Lost {
			continue
		}
		for _, m := range group {
			h.Check(m.Durable.Last() >= o.At.Index && m.Durable.log[o.At.Index-1].serial == o.Serial,
				"I25 no lost write", "write %d, acknowledged at %v, is not on the disk of m%d", o.Serial, o.At,
				m.Index)
		}
	}
}

// Acked records an acknowledged write, and checks that the client got the right index and result.
func (h *History) Acked(o *Op, at raft.LogID, value any) {
	h.Check(at == o.At && o.Logged == at.Index && h.committed[at.Index-1].term == at.Term,
		"I25 no lost write", "write %d is acknowledged at %v and committed at %d", o.Serial, at, o.Logged)
	h.Check(h.Results.right(o.Serial, value), "I25 no lost write", "write %d gets %v as its result",
		o.Serial, value)
	h.floor[o.Key] = max(h.floor[o.Key], at.Index)
	h.Writes++
}
