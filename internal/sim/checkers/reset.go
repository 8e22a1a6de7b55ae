package checkers

import "github.com/jraft-go/jraft/raft"

// reset is a forced recovery: a configuration that an operator imposed after the quorum was lost for good.
type reset struct {
	m      *Member
	target raft.Configuration
	kept   raft.Index // the last committed entry that survived
}

// Reset records that a member has accepted ResetPeers. Committed entries that this member lacks are lost, and no
// remaining member may have them.
//
// Only the following is excused: those entries are missing (I8, I9, I21), among them acknowledged
// writes (I25); reads don't see them (I20); no leader has appended the configuration entry of the
// reset (I5); that configuration decides without the former voters (I16).
func (h *History) Reset(m *Member, target *raft.Configuration) {
	kept := min(m.Current.Last(), h.Commit())
	for kept > 0 && m.Current.chain(kept) != h.committed[kept-1].chain {
		kept--
	}
	for _, p := range target.Voters {
		x := h.member(p.ID)
		h.Check(x.Status.Committed <= kept && (kept == h.Commit() ||
			x.Current.chain(kept+1) != h.committed[kept].chain), "I25 no lost write",
			"a reset of the peers on m%d keeps %d of %d committed entries, and m%d has more", m.Index, kept,
			h.Commit(), x.Index)
	}
	h.Excuse(LostMajority, kept < h.Commit())
	h.reset = &reset{m, target.Clone(), kept}
	h.targets = append(h.targets, target.Clone())
	h.committed = h.committed[:kept:kept]
	for k := range h.floor {
		h.floor[k] = min(h.floor[k], kept)
	}
	for _, o := range h.ops {
		o.Floor, o.Committed = min(o.Floor, kept), min(o.Committed, kept)
		if o.Logged > kept {
			o.Lost, o.Logged = o.Fate == Acked, 0
		}
	}
	h.restores = restores{known: h.restores.known, refused: h.restores.refused}
	for i := range h.committed {
		if head := h.committed[i].chunkHead; head != "" {
			h.staged(raft.Index(i+1), head)
		}
	}
	h.sessionCommands.now = h.StateAt(kept).sessions
	clear(h.sessionCommands.effect) // the commands' effects may be undone
}

// resets reports whether e is the configuration entry of the member's forced recovery.
func (h *History) resets(m *Member, e *raft.Entry) bool {
	if h.reset == nil || h.reset.m != m || e.Kind != raft.EntryConfiguration {
		return false
	}
	conf, err := raft.DecodeConfiguration(e.Index, e.Data)
	return err == nil && conf.SameMembers(&h.reset.target)
}

// replaced reports whether the configuration in the parameter by comes from a forced recovery that kept the committed
// entry at index i.
func (h *History) replaced(i raft.Index, by *raft.Configuration) bool {
	return h.reset != nil && i <= h.reset.kept && by.SameMembers(&h.reset.target)
}
