package checkers

import "github.com/jraft-go/jraft/raft"

// noLostWrite is I25 (§5.4): committed entries are durable. At the end of a run, every write that
// was ever acknowledged to a client is on the disk of every member, at the index where it was
// acknowledged. Only writes that no surviving member held when the peers were reset are exempt.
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

// Acked records an acknowledged write. It must be committed at the index that was reported, with its own result.
func (h *History) Acked(o *Op, at raft.LogID, value any) {
	h.Check(at == o.At && o.Logged == at.Index && h.committed[at.Index-1].term == at.Term,
		"I25 no lost write", "write %d is acknowledged at %v and committed at %d", o.Serial, at, o.Logged)
	h.Check(h.Results.right(o.Serial, value), "I25 no lost write", "write %d gets %v as its result",
		o.Serial, value)
	h.floor[o.Key] = max(h.floor[o.Key], at.Index)
	h.Writes++
}
