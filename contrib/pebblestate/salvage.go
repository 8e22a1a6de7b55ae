package pebblestate

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/jraft-go/jraft/internal/kv"
)

// salvage lets the scans of a damaged copy continue after the damage.
//
// A damaged block may have overwritten or deleted any key in its span, so the older values in other tables are not
// returned either. Such a scan is a series of ordinary scans, each of which ends at a boundary, or at its first error.
type salvage struct {
	// boundaries are the sorted keys at which a damaged table begins, becomes readable again, and ends.
	boundaries [][]byte
	skipped    func()
}

// SkipDamage implements [kv.Files].
func (s *store) SkipDamage(ctx context.Context, skipped func()) error {
	var boundaries [][]byte
	err := s.eachTable(ctx, func(table pebble.SSTableInfo) error {
		if s.readTable(table, (*sstable.Reader).ValidateBlockChecksums) != nil {
			// The damaged block may end with a newer version of the first sound key.
			sound := s.firstKeyAfterDamage(table)
			boundaries = append(boundaries, table.Smallest.UserKey, sound, successor(sound), successor(table.Largest.UserKey))
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(boundaries, bytes.Compare)
	s.salvage = &salvage{boundaries, skipped}
	return nil
}

// firstKeyAfterDamage returns the key after a table's last damaged block, or the table's last key if there is none.
func (s *store) firstKeyAfterDamage(table pebble.SSTableInfo) []byte {
	key := bytes.Clone(table.Largest.UserKey)
	// An error is expected: it ends the search.
	_ = s.readTable(table, func(r *sstable.Reader) error {
		it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
		if err != nil {
			return err
		}
		for entry := it.Last(); entry != nil; entry = it.Prev() {
			key = append(key[:0], entry.K.UserKey...)
		}
		return it.Close()
	})
	return key
}

// salvageIterator implements [kv.Iterator].
type salvageIterator struct {
	store  *store
	reader pebble.Reader
	// part scans up to the next boundary, and rest is the span after that boundary.
	part kv.Iterator
	rest span
	// isInGap is set from a failed part until the next entry.
	isInGap bool
}

func newSalvageIterator(s *store, r pebble.Reader, keys span) *salvageIterator {
	it := &salvageIterator{store: s, reader: r, rest: keys}
	it.beginPart()
	return it
}

func (it *salvageIterator) beginPart() {
	part := it.rest
	for _, key := range it.store.salvage.boundaries {
		if bytes.Compare(part.from, key) < 0 && bytes.Compare(key, part.before) < 0 {
			part.before = key
			break
		}
	}
	it.part, it.rest.from = newIterator(it.store, it.reader, part, false), part.before
}

func (it *salvageIterator) Next() (key, value []byte, ok bool) {
	for {
		if key, value, ok := it.part.Next(); ok {
			it.isInGap = false
			return key, value, true
		}
		if it.Close() != nil {
			return nil, nil, false
		}
		if it.part.Close() != nil && !it.isInGap {
			it.isInGap = true
			it.store.salvage.skipped()
		}
		if bytes.Equal(it.rest.from, it.rest.before) {
			return nil, nil, false
		}
		it.beginPart()
	}
}

// Close returns only the errors that are no damage.
func (it *salvageIterator) Close() error {
	if err := it.part.Close(); errors.Is(err, errAccess) {
		return err
	}
	return it.store.disk.err()
}
