package checkers

import "github.com/jraft-go/jraft/raft"

// Read checks the result of a read for linearizability (invariant I20, §8). The read must not return an older value
// than any operation on the same key that finished before the read began. The tests of package sim also check whole
// histories with the Porcupine linearizability checker.
//
// Restoring a backup counts as a write to all keys, at the last log entry that carries the backup's data.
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
