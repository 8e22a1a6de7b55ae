package pebblestate

import (
	"bytes"
	"cmp"

	"github.com/cockroachdb/pebble/v2"

	"github.com/jraft-go/jraft/internal/kv"
)

// view implements [kv.View].
type view struct {
	store    *store
	snapshot *pebble.Snapshot
}

func (v *view) Get(key []byte) ([]byte, bool, error) { return get(v.store.disk, v.snapshot, key) }

func (v *view) Scan(from, before []byte, descending bool) kv.Iterator {
	return scan(v.store.disk, v.snapshot, from, before, descending)
}

// Close doesn't wait for Pebble, which needs the lock of the manifest. A write that waits for room may hold that lock.
func (v *view) Close() { v.store.background.Go(func() { _ = v.snapshot.Close() }) }

// getOptions are for an iterator that stands in for Pebble's Get. That Get ignores the filters of the last level, so it
// reads a block for each missing key.
var getOptions = &pebble.IterOptions{UseL6Filters: true}

func get(d *disk, r pebble.Reader, key []byte) (value []byte, found bool, err error) {
	if err := d.err(); err != nil {
		return nil, false, err
	}
	iter, err := r.NewIter(getOptions)
	if err == nil {
		// The prefix of a key is the whole key.
		found = len(key) > 0 && iter.SeekPrefixGE(key)
		if found {
			value, err = iter.ValueAndErr()
			value = append([]byte{}, value...)
		}
		err = cmp.Or(err, iter.Close())
	}
	if err := d.checkPebble(err); err != nil {
		return nil, false, err
	}
	return value, found, nil
}

func scan(d *disk, r pebble.Reader, from, before []byte, descending bool) kv.Iterator {
	it := &iterator{disk: d, descending: descending, err: d.err()}
	// To Pebble, a nil bound is no bound.
	if it.err == nil && bytes.Compare(from, before) < 0 {
		it.iter, it.err = r.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: before})
	}
	return it
}

// iterator implements [kv.Iterator].
type iterator struct {
	disk *disk
	// iter is nil once the iterator has ended.
	iter       *pebble.Iterator
	descending bool
	hasBegun   bool
	err        error
}

func (it *iterator) Next() (key, value []byte, ok bool) {
	if it.iter == nil {
		return nil, nil, false
	}
	if it.step() {
		value, it.err = it.iter.ValueAndErr()
		if it.err == nil && it.disk.err() == nil {
			return it.iter.Key(), value, true
		}
	}
	_ = it.Close()
	return nil, nil, false
}

func (it *iterator) step() bool {
	hasBegun := it.hasBegun
	it.hasBegun = true
	switch {
	case hasBegun && it.descending:
		return it.iter.Prev()
	case hasBegun:
		return it.iter.Next()
	case it.descending:
		return it.iter.Last()
	}
	return it.iter.First()
}

func (it *iterator) Close() error {
	if it.iter != nil {
		it.err = it.disk.checkPebble(cmp.Or(it.err, it.iter.Close()))
		it.iter = nil
	}
	return it.err
}
