package btree

import "slices"

// Journal is an undo log for one or more trees. Its cost depends only on the number of changes. Rolling back to a
// copy-on-write snapshot would work too, but then every command would copy all nodes from the root to a leaf.
type Journal struct {
	trees   []*Tree
	changes []change
}

// change holds the content of one entry before it was set or deleted.
type change struct {
	tree    *Tree
	key     string
	value   []byte
	existed bool
	// next is the value that was set. It is nil if the entry was deleted.
	next []byte
}

// keptChanges is the largest undo buffer, in records, that a [Journal] keeps for reuse. Larger buffers are freed.
const keptChanges = 64

// Track records the changes of a tree until the next call of Keep or Undo.
func (j *Journal) Track(t *Tree) {
	t.journal = j
	j.trees = append(j.trees, t)
}

// Keep commits the changes to the tracked trees: it stops tracking, and discards the undo log.
func (j *Journal) Keep() {
	j.untrack()
	clear(j.changes)
	j.changes = j.changes[:0]
	if cap(j.changes) > keptChanges {
		j.changes = nil
	}
}

// KeepIn is like Keep, but moves the undo log to the end of outer's, so that outer.Undo also undoes these changes.
func (j *Journal) KeepIn(outer *Journal) {
	outer.changes = append(outer.changes, j.changes...)
	j.Keep()
}

// Undo stops recording, and gives the trees the entries that they had when they were passed to Track.
func (j *Journal) Undo() {
	j.untrack()
	for i := len(j.changes) - 1; i >= 0; i-- {
		if c := &j.changes[i]; c.existed {
			c.tree.Set(c.key, c.value)
		} else {
			c.tree.Delete(c.key)
		}
		// A duplicate that returns was not made by the next command.
		j.changes[i].tree.ForgetCollisions()
	}
	j.Keep()
}

// Write is a call of Set or Delete that [Journal.Redo] can repeat.
type Write struct {
	// tree is the position of the changed tree among the tracked trees, in the order of the calls of [Journal.Track].
	tree int
	key  string
	// value is nil for a deletion.
	value []byte
}

// Writes returns the changes of the tracked trees, in their order.
func (j *Journal) Writes() []Write {
	writes := make([]Write, len(j.changes))
	for i, c := range j.changes {
		writes[i] = Write{slices.Index(j.trees, c.tree), c.key, c.next}
	}
	return writes
}

// Redo repeats writes on the tracked trees, which must correspond to those that were tracked for [Journal.Writes]. It then
// stops tracking, but keeps the undo log.
func (j *Journal) Redo(writes []Write) {
	for _, w := range writes {
		if t := j.trees[w.tree]; w.value != nil {
			t.Set(w.key, w.value)
		} else {
			t.Delete(w.key)
		}
	}
	j.untrack()
}

func (j *Journal) untrack() {
	for _, t := range j.trees {
		t.journal = nil
	}
	clear(j.trees)
	j.trees = j.trees[:0]
}

// record saves an entry's old value in the undo log, if there is one.
func (t *Tree) record(key string, value []byte, existed bool, next []byte) {
	if j := t.journal; j != nil {
		j.changes = append(j.changes, change{t, key, value, existed, next})
	}
}
