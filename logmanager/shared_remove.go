package logmanager

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

const (
	maxNoteBytes = 64 << 10
	// maxTombstoneBytes limits the total size of the records that mark groups as removed, because every new segment
	// repeats them. It is enough for about 10,000 groups.
	maxTombstoneBytes = 2 << 20
)

// Remove removes a group's log and hard state, if there are any, and leaves a tombstone with a note of up to 64 KiB.
// The removal is atomic, and is durable when Remove returns. After [ErrAgain] it may still take effect, and can be
// retried.
//
// The next write to the group starts a new log, and drops the tombstone. The store keeps the newest 2 MiB of
// tombstones. The removed entries remain in the files until [Shared.Purge] erases them.
func (s *Shared) Remove(id raft.GroupID, note []byte) error {
	if err := id.Validate(); err != nil {
		return fmt.Errorf("log store: remove a group: %w", err)
	}
	if len(note) > maxNoteBytes {
		return fmt.Errorf("log store: group %s was not removed: the note has %d bytes, the limit is %d",
			id, len(note), maxNoteBytes)
	}
	return s.change(func() error {
		if s.done != (step{}) {
			return fmt.Errorf("log store: remove group %s: an earlier %w", id, ErrAgain)
		}
		if err := s.reserve(0, removeBytes(id, string(note))); err != nil {
			return err
		}
		s.buf = appendRemove(s.buf, id, string(note))
		s.open.records++
		s.remove(id, string(note))
		s.plan.horizon = s.last().number
		return nil
	})
}

func (s *Shared) remove(id raft.GroupID, note string) {
	s.tombstones.add(id, note)
	if s.archive.NoteTombstone(id, note) {
		s.purge.removedIn = s.last().number
	}
	g := s.byID[id]
	if g == nil {
		return
	}
	s.purge.removedIn = s.last().number
	s.archive.NoteRemoval(id, g.number, g.last, note)
	s.noteShrinking(g)
	g.reset(raft.LogID{})
	g.removed = true
	n := len(s.groups) - 1
	last := s.groups[n]
	s.groups[g.slot], last.slot = last, g.slot
	s.groups = slices.Delete(s.groups, n, n+1)
	delete(s.byID, id)
	delete(s.byNumber, g.number)
}

// Tombstone returns the note that was passed to Remove for a group. It returns false if the group has no tombstone.
func (s *Shared) Tombstone(id raft.GroupID) (note []byte, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	text, ok := s.notes[id]
	return []byte(text), ok
}

// Removed returns the groups that have a tombstone, sorted.
func (s *Shared) Removed() []raft.GroupID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.notes))
}

// tombstones tracks the removed groups, including removals that are not synced yet. Only the goroutine that calls Write
// uses it.
type tombstones struct {
	notes map[raft.GroupID]string
	order []raft.GroupID // oldest first
	bytes int            // the total size of the tombstone records
	// dirty lists the groups whose tombstone has changed since the last call of publish.
	dirty []raft.GroupID
}

func (t *tombstones) add(id raft.GroupID, note string) {
	t.drop(id)
	t.notes[id], t.order, t.dirty = note, append(t.order, id), append(t.dirty, id)
	for t.bytes += removeBytes(id, note); t.bytes > maxTombstoneBytes; {
		t.drop(t.order[0])
	}
}

func (t *tombstones) drop(id raft.GroupID) {
	note, ok := t.notes[id]
	if !ok {
		return
	}
	delete(t.notes, id)
	t.bytes -= removeBytes(id, note)
	// Delete id from t.order by shifting the elements before it, so that deleting the first element copies nothing.
	copy(t.order[1:], t.order[:slices.Index(t.order, id)])
	t.order, t.dirty = t.order[1:], append(t.dirty, id)
}

// publish makes tombstone changes visible to other goroutines, by copying them into the given map.
func (t *tombstones) publish(notes map[raft.GroupID]string) {
	for _, id := range t.dirty {
		if note, ok := t.notes[id]; ok {
			notes[id] = note
		} else {
			delete(notes, id)
		}
	}
	t.dirty = nil
}
