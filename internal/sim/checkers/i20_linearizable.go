package checkers

import "github.com/jraft-go/jraft/raft"

// Read checks that a read is linearizable (invariant I20, §8). Its value must be at least as new as any value that a
// completed operation had read or written when the read began. Restoring a backup counts as a write to all keys.
//
// The tests of package sim also check whole histories with the Porcupine linearizability checker.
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
