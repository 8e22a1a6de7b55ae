package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Staged checks a member's state after it has applied a chunk of a backup.
//
// A restore must be atomic (invariant I36). A complete, valid backup replaces the state at the same index on every
// member, above the index at which the backup was taken. Any other backup changes nothing.
func (h *History) Staged(m *Member, applied raft.Index, got *State) {
	h.equivalent(m, applied, got)
}

// restores tracks the attempts to restore a backup into the running group. It derives from the committed log which
// attempts must take effect.
type restores struct {
	// known maps the ID of each attempt to restore a backup to the state in that backup. The value is nil for a damaged
	// backup.
	known map[uint64]*State

	// takenAt maps the ID of each attempt to restore a backup to the log index at which that backup was taken.
	takenAt map[uint64]raft.Index

	staging bool
	id      uint64
	next    uint32
	// done is the ID of the last successful attempt to restore a backup.
	done uint64
	list []*Restored

	// refused holds the IDs of the restores that were reported as having no effect.
	refused map[uint64]bool

	// unreadable lists the IDs of the attempts to restore a backup that the state machine can't read.
	unreadable []uint64
}

// Restored describes a backup that was successfully restored into the running group.
type Restored struct {
	// Index is the log entry with the backup's last chunk, at which the backup replaced the state.
	Index raft.Index
	ID    uint64
	State State
}

func (s *State) clone() State {
	return State{s.Hash, slices.Clone(s.Cells), s.sessions.clone()}
}

// Backup records the state that the given restore should produce. s is nil if its backup is damaged.
func (h *History) Backup(id uint64, s *State) { h.restores.known[id] = s }

// TakenAt records the log index at which a backup was taken. id identifies the upcoming attempt to restore that backup.
func (h *History) TakenAt(id uint64, last raft.Index) {
	if h.restores.takenAt == nil {
		h.restores.takenAt = map[uint64]raft.Index{}
	}
	h.restores.takenAt[id] = last
}

// Unreadable records that the restore with the given ID uses a backup that the state machine can't read. No part of
// that backup may be committed to the log.
func (h *History) Unreadable(id uint64) {
	h.restores.unreadable = append(h.restores.unreadable, id)
}

// Tried checks one member's trial of restoring a backup. The trial must fail if and only if the backup is unreadable,
// and must leave the member's state unchanged.
func (h *History) Tried(m *Member, id uint64, refusal error, applied raft.Index, got *State) {
	h.Check(slices.Contains(h.restores.unreadable, id) == (refusal != nil), "I36 restored whole",
		"m%d: the trial of restore %d wrongly accepts or rejects the backup: %v", m.Index, id, refusal)
	h.equivalent(m, applied, got)
}

// Restored returns the restores that took effect, in order.
func (h *History) Restored() []*Restored { return h.restores.list }

// before returns the last backup that was restored at or before log index i, or nil.
func (r *restores) before(i raft.Index) *Restored {
	for n := len(r.list) - 1; n >= 0; n-- {
		if r.list[n].Index <= i {
			return r.list[n]
		}
	}
	return nil
}

// staged records that entry i, a chunk of a backup, has committed. The last chunk of a valid backup completes the
// restore. Calls must be in log order.
func (h *History) staged(i raft.Index, head string) {
	c, err := message.DecodeRestoreChunk([]byte(head))
	h.Check(err == nil, "I36 restored whole", "entry %d: %v", i, err)
	r := &h.restores
	h.Check(!slices.Contains(r.unreadable, c.ID), "I36 restored whole",
		"entry %d is a chunk of a backup that the state machine can't read", i)
	switch {
	case c.Last && c.ID == r.done:
		return
	case c.Number == 0 && !c.Abandon && !(r.staging && c.ID == r.id):
		r.staging, r.id, r.next = true, c.ID, 0
	case !r.staging || c.ID != r.id || c.Number > r.next:
		return
	case c.Abandon:
		r.staging = false
		return
	case c.Number < r.next:
		return
	}
	r.next++
	if c.Last {
		r.staging = false
		if s := r.known[c.ID]; s != nil {
			h.Check(!r.refused[c.ID], "I36 restored whole",
				"restore %d takes effect at %d, and was reported as having no effect", c.ID, i)
			h.Check(i > r.takenAt[c.ID], "I36 restored whole",
				"restore %d takes effect at %d, and its state has seen index %d", c.ID, i, r.takenAt[c.ID])
			r.list, r.done = append(r.list, &Restored{i, c.ID, s.clone()}), c.ID
			h.sessionCommands.now = s.sessions.clone()
		}
	}
}

// ChunkAcked checks that proposing a backup's last chunk reports success if and only if the backup was restored. For a
// retried chunk, that may have happened at an earlier index. Later reads must see the backup or a newer write.
func (h *History) ChunkAcked(id uint64, at raft.Index, failed bool) {
	if failed {
		r := h.restores.before(at)
		h.Check(r == nil || r.Index != at, "I36 restored whole",
			"restore %d at %d is reported as failed, and took effect", id, at)
		return
	}
	took := func(r *Restored) bool { return r.ID == id && r.Index <= at }
	n := slices.IndexFunc(h.restores.list, took)
	h.Check(n >= 0, "I36 restored whole", "restore %d at %d is reported as done, and had no effect",
		id, at)
	r := h.restores.list[n]
	for k := range h.floor {
		h.floor[k] = max(h.floor[k], r.Index)
	}
}

// RestoreEnded checks the outcome that is reported to the caller who restores a backup. Committed requires that the
// backup has replaced the state. NotAppended requires that it has not, and never will.
func (h *History) RestoreEnded(id uint64, o raft.Outcome) {
	took := slices.ContainsFunc(h.restores.list, func(r *Restored) bool { return r.ID == id })
	h.Check(o == raft.Unknown || took == (o == raft.Committed), "I36 restored whole",
		"restore %d is reported as %v; took effect: %v", id, o, took)
	h.restores.refused[id] = o == raft.NotAppended
}
