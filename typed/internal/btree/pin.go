package btree

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/kv"
)

// Pin keeps copies of trees readable while the originals change. Unlike [Tree.Freeze] and [Disk.View], it costs the
// writer nothing unless the two really overlap:
//
//   - A tree copies the nodes that it shares with a Pin only until the Pin is released, and then modifies them in place
//     again.
//   - The copies read the store itself. A Pin gets a view of the store only if a checkpoint begins before its release.
//
// The copies are read by users' code, which may never return. So nothing waits for a Pin. [Pin.Revoke] takes its view and
// its iterators away instead.
type Pin struct {
	// disk is nil if all trees are in memory.
	disk *Disk
	// prefetch is nil unless the copies are for a [Prefetch].
	prefetch *Prefetch

	released atomic.Bool
	// freezes is set by [Pin.Freeze].
	freezes atomic.Bool
	// cause is the first argument of Revoke. Setting it requires mu.
	cause atomic.Pointer[error]
	// view is nil until a checkpoint begins. Setting it requires mu.
	view atomic.Pointer[kv.View]

	mu sync.Mutex
	// calls counts the calls of the store that are under way. The view and the iterators stay open until they return.
	calls     int
	iterators map[*pinnedIterator]struct{}
}

// pinnedNodes records that a Pin shares the nodes of a tree up to and including a generation.
type pinnedNodes struct {
	pin        *Pin
	generation uint64
}

// unpin reports whether a Pin is released, so that t may remove n from its list.
func (t *Tree) unpin(n pinnedNodes) bool {
	released := n.pin.released.Load()
	if released && n.pin.freezes.Load() {
		t.frozenBelow = max(t.frozenBelow, n.generation+1)
	}
	return released
}

// errRevoked is the value with which a copy panics if it needs the store after [Pin.Revoke].
var errRevoked = errors.New("typed: this copy of the state is no longer available")

// NewPin returns a Pin without copies. d is nil for trees in memory, and must not be closed. No checkpoint may begin
// before the last call of [Pin.Copy].
func (d *Disk) NewPin() *Pin {
	p := &Pin{disk: d}
	if d != nil {
		d.pins.add(p)
	}
	return p
}

// Copy returns a tree with the present entries and indexes of t, in constant time. The result must not be changed, but
// its clones may. Copy may run beside readers of t, but not beside another Copy.
func (p *Pin) Copy(t *Tree) *Tree {
	t.pins = append(slices.DeleteFunc(t.pins, t.unpin), pinnedNodes{p, t.generation})
	c := &Tree{Snapshot: t.Snapshot, generation: t.generation}
	if t.base != nil {
		c.base = &storedRange{disk: t.base.disk, number: t.base.number, reader: pinnedReader{p}, prefetch: p.prefetch}
		c.gaps.follow(&t.gaps)
	}
	for _, x := range t.indexes {
		c.indexes = append(c.indexes, &Index{keyer: x.keyer, tree: c, entries: p.Copy(x.entries), duplicates: x.duplicates})
	}
	return c
}

// Freeze keeps the nodes of the copies unchanged even after [Pin.Release].
func (p *Pin) Freeze() { p.freezes.Store(true) }

// Release ends the Pin. Unless it is frozen, nobody may use its copies, or their clones, any more.
func (p *Pin) Release() {
	p.Revoke(errRevoked)
	p.released.Store(true)
}

// Revoke frees all that the Pin keeps on disk, and does not wait. The copies may still be in use, and panic when they
// need the store. The Pin must still be released.
func (p *Pin) Revoke(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cause.CompareAndSwap(nil, &cause) && p.calls == 0 {
		p.free()
	}
}

// Err returns the cause with which the Pin was revoked, or nil. If it is not nil, all that was computed from the copies
// is void.
func (p *Pin) Err() error {
	if cause := p.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

// free closes the iterators and the view. The caller holds p.mu.
func (p *Pin) free() {
	if p.disk == nil {
		return
	}
	for it := range p.iterators {
		if err := it.entries.Close(); err != nil {
			p.disk.fail(err)
		}
	}
	p.iterators = nil
	if view := p.view.Load(); view != nil {
		(*view).Close()
	}
	p.disk.pins.remove(p)
}

// keepView makes the copies independent of later writes to the store.
func (p *Pin) keepView() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Err() == nil && p.view.Load() == nil {
		p.view.Store(new(p.disk.View()))
	}
}

// beginCall reports whether the store may be called. If so, call endCall afterwards.
func (p *Pin) beginCall() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Err() != nil {
		return false
	}
	p.calls++
	return true
}

func (p *Pin) endCall() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls--
	if p.calls == 0 && p.Err() != nil {
		p.free()
	}
}

// pinSet holds the pins that may still use a store.
type pinSet struct {
	mu  sync.Mutex
	all []*Pin
	// open counts the elements of all.
	open sync.WaitGroup
}

func (s *pinSet) add(p *Pin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, p)
	s.open.Add(1)
}

func (s *pinSet) remove(p *Pin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other *Pin) bool { return other == p })
	s.open.Done()
}

func (s *pinSet) list() []*Pin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}
