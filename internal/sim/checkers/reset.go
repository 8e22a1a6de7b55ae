package checkers

import "github.com/jraft-go/jraft/raft"

// reset is a forced recovery: a configuration that an operator imposed after the quorum was lost for good.
type reset struct {
	m      *Member
	target raft.Configuration
	// kept is the index of the last committed entry that survived ResetPeers.
	kept raft.Index
	// dropped is set if later entries had been committed.
	dropped bool
}

// Reset records that an operator has forced a configuration on m with ResetPeers. Committed entries that m lacks are
// lost: Reset checks that no surviving voter has them, and drops them from the history.
//
// The forced configuration need not come from a leader, and its quorums need not overlap the old ones.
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
	h.reset = &reset{m, target.Clone(), kept, h.Excuse(LostMajority, kept < h.Commit())}
	h.targets = append(h.targets, target.Clone())
	h.committed = h.committed[:kept:kept]
	for k := range h.floor {
		h.floor[k] = h.survivingFloor(k, h.floor[k])
	}
	for _, o := range h.ops {
		o.Floor, o.Committed = h.survivingFloor(o.Key, o.Floor), min(o.Committed, kept)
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
	// ResetPeers may have discarded applied commands, so a client's retry may legitimately apply them again.
	clear(h.sessionCommands.effect)
}

// survivingFloor returns the index of the write that a read of the key must see after a forced recovery. If the write at
// floor is lost, that is the key's last write that has survived.
func (h *History) survivingFloor(key int, floor raft.Index) raft.Index {
	if floor <= h.Commit() {
		return floor
	}
	for i := h.Commit(); i > 0; i-- {
		if w := h.writeAt(i); w != nil && w.Key == key {
			return i
		}
	}
	return 0
}

// resets reports whether e is the configuration entry that ResetPeers forced on m.
func (h *History) resets(m *Member, e *raft.Entry) bool {
	if h.reset == nil || h.reset.m != m || e.Kind != raft.EntryConfiguration {
		return false
	}
	conf, err := raft.DecodeConfiguration(e.Index, e.Data)
	return err == nil && conf.SameMembers(&h.reset.target)
}

// replaced reports whether ResetPeers imposed the given configuration after log index i.
func (h *History) replaced(i raft.Index, by *raft.Configuration) bool {
	return h.reset != nil && i <= h.reset.kept && by.SameMembers(&h.reset.target)
}
