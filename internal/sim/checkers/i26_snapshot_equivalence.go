package checkers

import "github.com/jraft-go/jraft/raft"

// Loaded checks a state that was loaded from a snapshot (invariant I26, §7). The state must equal the result of
// applying the committed log, and the snapshot's index, term and configuration must match that log.
//
// The index argument is the last entry that the state includes. It may be beyond the snapshot if the state machine
// persists its own state.
func (h *History) Loaded(m *Member, meta raft.SnapshotMeta, at raft.Index, got *State) {
	h.described(m, meta)
	if !m.Witness && !h.Excuse(EmptyFounder, h.startsEmpty(m, at, got)) {
		h.equivalent(m, at, got)
	}
}

// Cell is the value of one key in the simulated state machine: the serial number and log index of the last command that
// wrote to the key.
type Cell struct {
	Serial uint64
	Index  raft.Index
}

// State is the content of the simulated state machine: a hash of all applied commands in order, and the value of each
// key.
type State struct {
	Hash  uint64
	Cells []Cell
	// sessions is the table of client sessions. It is set only in the expected states that the checkers compute, not in
	// a member's state.
	sessions sessions
}

// Apply adds a command to the state's hash, and stores it as the key's value. For [SessionKey] it only updates the
// hash.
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
	want, n := State{Hash: h.existingData, Cells: make([]Cell, len(h.floor))}, raft.Index(0)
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

// described checks a snapshot's metadata against the committed log. The snapshot's last entry must be committed, and
// its configuration and timestamp must be the latest ones as of that entry. The timestamp is not checked on a witness,
// which has no state machine to track it.
func (h *History) described(m *Member, meta raft.SnapshotMeta) {
	h.skipped(m, meta.Last)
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

// configurationAt returns the index of the last committed configuration entry at or before index i. Entry 1 is always a
// configuration.
func (h *History) configurationAt(i raft.Index) raft.Index {
	for i > 1 && h.committed[i-1].configData == "" {
		i--
	}
	return i
}
