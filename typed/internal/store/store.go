// Package store owns a member's replicated state and its lock. All other code gets the state as the argument of a
// callback, and must not keep it after that callback has returned. A callback must not take the lock again.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

var (
	// ErrEnded is the error of every call after the group has applied [bridge.End], the command that marks it as deleted.
	ErrEnded = fmt.Errorf("%w: it was deleted", bridge.ErrNoGroup)
	// ErrTorn is the error of every read after a command has panicked, and may have left the state half updated.
	ErrTorn = errors.New("its state machine has stopped in the middle of a command")
)

// Store owns a member's copy of the replicated state, and the lock that guards it.
type Store struct {
	typ *statetype.Type
	// disk holds the Maps, or is nil if they are in memory. It is set before the member starts. Everything that reads a
	// Map must run inside disk.Guard.
	disk *btree.Disk

	mu   sync.RWMutex
	data Data
	// torn is true if an Update has not succeeded.
	torn bool
	// closed is true once the disk is closed, so that no query may read the Maps. Setting it requires mu.
	closed atomic.Bool

	copies copies
}

// View is the part of the [Data] that queries, alarms and feeds read.
type View struct {
	// State points to the application's state.
	State any
	// Latest is the timestamp of the last applied command.
	Latest time.Time
	// Restored is the log index at which a backup was last restored, or 0.
	Restored raft.Index
	// LocalTimes is true if types that wrap a time.Time are decoded in the local time zone.
	LocalTimes bool
}

// Data is all that the lock guards.
type Data struct {
	View
	Keys keytable.Store
	// Applied is the index of the last entry in the state.
	Applied raft.Index

	// These flags are atomic, so that the methods of Store with the same names need no lock.
	held, staged, ended atomic.Bool
}

// Release ends the group's hold.
func (d *Data) Release() { d.held.Store(false) }

// End marks the group as deleted.
func (d *Data) End() { d.ended.Store(true) }

// New returns a store with an empty state in memory.
func New(typ *statetype.Type) *Store {
	s := &Store{typ: typ}
	s.data.State = typ.Empty()
	typ.SetReadOnly(s.data.State, true)
	return s
}

// Held reports whether timers, event delivery and background work are suspended; see typed.Release.
func (s *Store) Held() bool { return s.data.held.Load() }

// Ended reports whether the group is deleted.
func (s *Store) Ended() bool { return s.data.ended.Load() }

// Staged reports whether the group is new, and waits for a backup to be restored into it.
func (s *Store) Staged() bool { return s.data.staged.Load() }

// Stage makes Staged return true until the state is replaced.
func (s *Store) Stage() { s.data.staged.Store(true) }

// View calls f with the read lock held. f must not change the state. View fails if the group is deleted, if a command
// has panicked, or if the disk has failed or is closed. All that f has computed is then void.
func (s *Store) View(f func(View)) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.Ended() {
		return ErrEnded
	}
	err := s.disk.Err()
	switch {
	case err != nil:
	case s.closed.Load():
		return raft.ErrStopped
	case s.torn:
		err = ErrTorn
	default:
		err = s.disk.Guard(func() { f(s.data.View) })
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raft.ErrFailed, err)
	}
	return nil
}

// lock takes the write lock. Every writer calls it.
func (s *Store) lock() {
	s.mu.Lock()
	s.copies.outdate()
}

// Update calls apply with the write lock held, and with writable Maps. If apply fails or panics, View fails from then
// on. An error of the disk takes precedence over that of apply.
func (s *Store) Update(apply func(*Data) error) (err error) {
	s.lock()
	defer s.mu.Unlock()
	failure := s.disk.Guard(func() {
		s.torn = true
		s.typ.SetReadOnly(s.data.State, false)
		defer s.typ.SetReadOnly(s.data.State, true)
		err = apply(&s.data)
		s.torn = err != nil
	})
	return cmp.Or(failure, err)
}

// Try is like Update, but undoes all changes before it releases the lock. It gives run a fork of the keys, and begins
// the savepoint all, into which run must commit the savepoint of each command. Try fails only if the disk does.
func (s *Store) Try(all *statetype.Savepoint, run func(View, keytable.Store)) error {
	s.lock()
	defer s.mu.Unlock()
	return s.disk.Guard(func() {
		s.typ.SetReadOnly(s.data.State, false)
		defer s.typ.SetReadOnly(s.data.State, true)
		all.Enclose(s.typ, s.data.State)
		defer all.RollBack()
		run(s.data.View, s.data.Keys.Fork())
	})
}

// Capture calls f with the read lock held, for example to begin a snapshot. f must change nothing, and must not read
// the entries of a Map on disk. Unlike View, Capture never fails.
func (s *Store) Capture(f func(*Data)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f(&s.data)
}

// Exclusive is like Capture, but holds the write lock. So f may change how the state is kept in memory, though not its
// content.
func (s *Store) Exclusive(f func(*Data)) {
	s.lock()
	defer s.mu.Unlock()
	f(&s.data)
}

// Snapshot is a decoded snapshot or checkpoint.
type Snapshot struct {
	Head wire.SnapshotHead
	Keys keytable.Store
	// State must have passed [statetype.Type.FinishLoading].
	State any
}

// Replace makes next the store's state, with the given values for the fields of [Data]. It calls replaced before it
// releases the write lock.
func (s *Store) Replace(next Snapshot, applied, restored raft.Index, replaced func(*Data)) {
	s.lock()
	defer s.mu.Unlock()
	d := &s.data
	d.State, d.Keys, d.Applied, d.Restored = next.State, next.Keys, applied, restored
	d.staged.Store(next.Head.Staged)
	d.held.Store(next.Head.Held)
	s.torn = false
	replaced(d)
}

// SetLocalTimes sets View.LocalTimes. It converts the values that are already in the state, to match a member that
// decodes them from a snapshot.
func (s *Store) SetLocalTimes(local bool) {
	s.lock()
	defer s.mu.Unlock()
	s.data.LocalTimes = local
	s.typ.SetLocalTimes(s.data.State, local)
}

// SetDisk sets the disk for the Maps. Call it before the member starts.
func (s *Store) SetDisk(disk *btree.Disk) { s.disk = disk }

// Disk returns the disk of the Maps, or nil if they are in memory.
func (s *Store) Disk() *btree.Disk { return s.disk }

// IsFull reports whether the disk waits for room. It takes no lock.
func (s *Store) IsFull() bool { return s.disk != nil && !s.closed.Load() && s.disk.IsFull() }

// Close waits for the running calls of View, but not of ViewCopy, and closes the disk, if there is one that is still open.
func (s *Store) Close() error {
	if s.disk == nil {
		return nil
	}
	s.lock()
	defer s.mu.Unlock()
	if s.closed.Swap(true) {
		return nil
	}
	return s.disk.Close()
}
