package checkers

import "github.com/jraft-go/jraft/raft"

// Read is I20 (§8): each operation appears to execute instantaneously, exactly once, at some point
// between its invocation and its response.
//
// A read must not return an older value than an operation that had finished before the read began.
// That is the online half of the proof, key by key. In the other half, in the tests of package sim,
// porcupine searches a linear order for whole histories.
//
// A restored backup counts as a write of all keys at the index of its last chunk.
func (h *History) Read(o *Op, got Cell, applied raft.Index) {
	value, written := got.Serial, got.Index
	o.Value = value
	if r := h.restores.before(applied); r != nil && r.Index > written {
		h.Check(got == r.State.Cells[o.Key], "I20 linearizable",
			"read %d of key %d at m%d returns %v, the backup restored at %d has %v", o.Serial, o.Key,
			o.Member.Index, got, r.Index, r.State.Cells[o.Key])
		written = r.Index
	}
	name := "I20 linearizable"
	if o.Stale {
		name = staleness
	}
	h.Check(written >= o.Floor, name,
		"read %d of key %d at m%d returns the write at %d, and an earlier operation saw that at %d",
		o.Serial, o.Key, o.Member.Index, written, o.Floor)
	h.floor[o.Key] = max(h.floor[o.Key], written)
	h.Reads++
}
