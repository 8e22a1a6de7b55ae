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

func (v *view) Get(key []byte) (value []byte, found bool, err error) {
	if err := v.store.disk.err(); err != nil {
		return nil, false, err
	}
	it, err := v.snapshot.NewIter(getOptions)
	if err == nil {
		value, found, err = seek(it, key)
		err = cmp.Or(err, it.Close())
	}
	return v.store.disk.checkGet(value, found, err)
}

func (v *view) Scan(from, before []byte, descending bool) kv.Iterator {
	return v.store.scan(v.snapshot, span{from, before}, descending)
}

// Close doesn't wait for Pebble, which needs the lock of the manifest. A write that waits for room may hold that lock.
func (v *view) Close() { v.store.background.Go(func() { _ = v.snapshot.Close() }) }

func (s *store) Get(key []byte) (value []byte, found bool, err error) {
	if err := s.disk.err(); err != nil {
		return nil, false, err
	}
	it, err := s.lookups.take()
	if err == nil {
		value, found, err = seek(it.Iterator, key)
		err = cmp.Or(err, s.lookups.release(it))
	}
	return s.disk.checkGet(value, found, err)
}

// seek returns a copy of a key's value. An error may also be left in the iterator.
func seek(it *pebble.Iterator, key []byte) (value []byte, found bool, err error) {
	// The prefix of a key is the whole key.
	if len(key) == 0 || !it.SeekPrefixGE(key) {
		return nil, false, nil
	}
	value, err = it.ValueAndErr()
	return append([]byte{}, value...), true, err
}

func (d *disk) checkGet(value []byte, found bool, err error) ([]byte, bool, error) {
	if err := d.checkPebble(err); err != nil {
		return nil, false, err
	}
	return value, found, nil
}

func (s *store) scan(r pebble.Reader, keys span, descending bool) kv.Iterator {
	if s.salvage != nil && !descending {
		return newSalvageIterator(s, r, keys)
	}
	return newIterator(s, r, keys, descending)
}

func newIterator(s *store, r pebble.Reader, keys span, descending bool) *iterator {
	it := &iterator{store: s, keys: keys, descending: descending, err: s.disk.err()}
	// To Pebble, a nil bound is no bound.
	if it.err == nil && bytes.Compare(keys.from, keys.before) < 0 {
		it.iter, it.err = r.NewIter(&pebble.IterOptions{LowerBound: keys.from, UpperBound: keys.before})
	}
	if it.iter != nil {
		s.scans.add(it)
	}
	return it
}

// iterator implements [kv.Iterator].
type iterator struct {
	store *store
	keys  span
	// iter is nil once the iterator has ended.
	iter       *pebble.Iterator
	descending bool
	// returned counts the entries that Next has returned.
	returned int
	err      error
}

func (it *iterator) Next() (key, value []byte, ok bool) {
	if it.iter == nil {
		return nil, nil, false
	}
	if it.step() {
		value, it.err = it.iter.ValueAndErr()
		if it.err == nil && it.store.disk.err() == nil {
			it.returned++
			return it.iter.Key(), value, true
		}
	}
	_ = it.Close()
	return nil, nil, false
}

func (it *iterator) step() bool {
	hasBegun := it.returned > 0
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

// visited returns the span that the iterator has stepped through. It is valid until the next step.
func (it *iterator) visited() span {
	switch {
	case !it.iter.Valid():
		return it.keys
	case it.descending:
		return span{it.iter.Key(), it.keys.before}
	}
	return span{it.keys.from, it.iter.Key()}
}

func (it *iterator) Close() error {
	if it.iter != nil {
		stats := it.iter.Stats()
		steps := stats.ForwardStepCount[pebble.InternalIterCall] + stats.ReverseStepCount[pebble.InternalIterCall]
		it.store.rewriter.noteScan(it.visited(), steps, it.returned)
		it.err = it.store.disk.checkPebble(cmp.Or(it.err, it.iter.Close()))
		it.iter = nil
		it.store.scans.remove(it)
	}
	return it.err
}
