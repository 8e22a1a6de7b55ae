package pack

import "github.com/jraft-go/jraft/typed/internal/btree"

// RangeDuplicates decodes each entry that shares a key of the index x with another entry into *key and *value, and calls
// yield. Entries with the same index key follow each other, and have the same number of their set, which begins at 1.
func (t *Table) RangeDuplicates(x *Index, key, value any, yield func(set int) bool) {
	if t.Len() == 0 {
		return
	}
	// first is the first entry with the index key current, and count the number of such entries so far.
	var current, first string
	var set, count int
	emit := func(stored string) bool {
		b, _ := t.tree.Get(stored)
		t.load(stored, b, key, value)
		return yield(set)
	}
	t.tree.Index(x).Range(btree.Span{}, 0, func(position string, _ []byte) bool {
		indexKey, stored := x.Split(position)
		if indexKey != current {
			current, first, count = indexKey, stored, 0
		}
		count++
		if count == 2 {
			set++
			return emit(first) && emit(stored)
		}
		return count == 1 || emit(stored)
	})
}

// AllowDuplicates keeps the next call of [Table.Settle] from reporting the duplicates that were added to the index x.
func (t *Table) AllowDuplicates(x *Index) {
	if t.tree != nil {
		t.tree.Index(x).ForgetCollisions()
	}
}
