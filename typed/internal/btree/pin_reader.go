package btree

import (
	"github.com/jraft-go/jraft/internal/kv"
)

// pinnedReader is the [kv.Reader] of the copies of a [Pin].
//
// A checkpoint gives each Pin a view before it writes, unless that Pin is revoked. So a read of the store itself is valid
// if the Pin has no view and is not revoked afterwards.
type pinnedReader struct{ pin *Pin }

// Get implements [kv.Reader].
func (r pinnedReader) Get(key []byte) (value []byte, found bool, err error) {
	p := r.pin
	if !p.beginCall() {
		return nil, false, errRevoked
	}
	defer p.endCall()
	if p.view.Load() == nil {
		value, found, err = p.disk.store.Get(key)
	}
	if view := p.view.Load(); view != nil && err == nil {
		value, found, err = (*view).Get(key)
	}
	if err == nil && p.Err() != nil {
		return nil, false, errRevoked
	}
	return value, found, err
}

// Scan implements [kv.Reader].
func (r pinnedReader) Scan(from, before []byte, descending bool) kv.Iterator {
	p := r.pin
	it := &pinnedIterator{pin: p}
	if !p.beginCall() {
		return it
	}
	defer p.endCall()
	if p.view.Load() == nil {
		it.entries = p.disk.store.Scan(from, before, descending)
	}
	if view := p.view.Load(); view != nil {
		if it.entries != nil {
			p.disk.check(it.entries.Close())
		}
		it.entries = (*view).Scan(from, before, descending)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.iterators == nil {
		p.iterators = map[*pinnedIterator]struct{}{}
	}
	p.iterators[it] = struct{}{}
	return it
}

// pinnedIterator is an iterator that [Pin.Revoke] may close between any two calls.
type pinnedIterator struct {
	pin     *Pin
	entries kv.Iterator
	// entry is a copy of the current key and value, because closing entries frees the originals.
	entry []byte
}

// Next implements [kv.Iterator].
func (it *pinnedIterator) Next() (key, value []byte, ok bool) {
	if !it.pin.beginCall() {
		return nil, nil, false
	}
	defer it.pin.endCall()
	key, value, ok = it.entries.Next()
	it.entry = append(append(it.entry[:0], key...), value...)
	return it.entry[:len(key)], it.entry[len(key):], ok
}

// Close implements [kv.Iterator].
func (it *pinnedIterator) Close() error {
	p := it.pin
	if !p.beginCall() {
		return errRevoked
	}
	defer p.endCall()
	p.mu.Lock()
	delete(p.iterators, it)
	p.mu.Unlock()
	return it.entries.Close()
}
