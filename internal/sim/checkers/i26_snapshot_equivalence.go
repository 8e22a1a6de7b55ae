package checkers

import "github.com/jraft-go/jraft/raft"

// Loaded is I26 (§7): the snapshot replaces all entries up through its last included index.
//
// So the state that is restored from it must be the state after applying those entries, which the
// checker computes from the committed log. The index, term and configuration that the snapshot
// names must be true as well.
//
// A state machine that keeps its state itself may be ahead: at is the last entry in its state.
func (h *History) Loaded(m *Member, meta raft.SnapshotMeta, at raft.Index, got *State) {
	h.described(m, meta)
	if !m.Witness {
		h.equivalent(m, at, got)
	}
}

// Cell is the value of one key: the serial of the last write, and its index.
type Cell struct {
	Serial uint64
	Index  raft.Index
}

// State is the state of the replicated state machine: a hash of all commands in order, and a cell
// for each key.
type State struct {
	Hash     uint64
	Cells    []Cell
	sessions sessions // set only in the states that the checker computes
}

// Apply carries out a command. It writes to no cell if the key is [SessionKey].
func (s *State) Apply(key int, serial uint64, at raft.LogID) {
	s.Hash = Mix(Mix(s.Hash^uint64(at.Index)) ^ Mix(uint64(at.Term)) ^ serial)
	if key != SessionKey {
		s.Cells[key] = Cell{serial, at.Index}
	}
}

// equivalent checks that a state is the result of the committed entries up to i.
func (h *History) equivalent(m *Member, i raft.Index, got *State) {
	want := h.StateAt(i)
	h.Check(got.Hash == want.Hash, "I26 snapshot equivalence",
		"m%d: the state at %d differs from the result of the log", m.Index, i)
	for k := range want.Cells {
		h.Check(got.Cells[k] == want.Cells[k], "I26 snapshot equivalence",
			"m%d: the state at %d holds %v for key %d, not %v", m.Index, i, got.Cells[k], k, want.Cells[k])
	}
}

// StateAt returns the state that results from the committed entries up to i.
func (h *History) StateAt(i raft.Index) State {
	want, n := State{Cells: make([]Cell, len(h.floor))}, raft.Index(0)
	if r := h.restores.before(i); r != nil {
		want, n = r.State.clone(), r.Index
	}
	for ; n < i; n++ {
		x := &h.committed[n]
		if x.serial != 0 {
			want.Apply(h.ops[x.serial-1].Key, x.serial, raft.LogID{Term: x.term, Index: n + 1})
		}
		if x.session != nil {
			want.session(&x.slot, n+1)
		}
	}
	return want
}

// described checks that a snapshot's last entry was committed, and that it has the newest
// configuration and the latest time up to there. The time is a part of the state, which a witness
// does not have.
func (h *History) described(m *Member, meta raft.SnapshotMeta) {
	i := meta.Last.Index
	h.Check(i > 0 && i <= h.Commit() && h.committed[i-1].term == meta.Last.Term,
		"I26 snapshot equivalence", "m%d has a snapshot at %v, which was not committed", m.Index,
		meta.Last)
	h.Check(m.Witness || meta.Time.Equal(h.committed[i-1].latest), "I26 snapshot equivalence",
		"m%d: the snapshot at %v has time %v, not %v", m.Index, meta.Last, meta.Time,
		h.committed[i-1].latest)
	at := h.configurationAt(i)
	h.Check(meta.Configuration.Index == at &&
		string(raft.EncodeConfiguration(meta.Configuration)) == h.committed[at-1].configData,
		"I26 snapshot equivalence",
		"m%d: the snapshot at %v has the configuration at %d, not the one at %d", m.Index, meta.Last,
		meta.Configuration.Index, at)
}

// configurationAt returns the index of the newest committed configuration up to i. The first entry
// is always one.
func (h *History) configurationAt(i raft.Index) raft.Index {
	for i > 1 && h.committed[i-1].configData == "" {
		i--
	}
	return i
}
