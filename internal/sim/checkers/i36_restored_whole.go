package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Staged is I36, about restoring a backup into a running group, which the paper does not have: the
// backup replaces the state on every member at the same entry if all of it arrived and is sound,
// and otherwise on none. That entry has a higher index than the backup.
//
// The chunks of a backup are log entries, so the checker knows from the committed log which state
// must result. After each batch with a chunk it compares the state of the member with that.
func (h *History) Staged(m *Member, applied raft.Index, got *State) {
	h.equivalent(m, applied, got)
}

// restores tracks the restores that the committed backup chunks must produce on every member.
type restores struct {
	// known holds the state in each restore's backup, by ID. It is nil for a damaged backup.
	known map[uint64]*State

	// takenAt holds the last index of each restore's backup, by ID.
	takenAt map[uint64]raft.Index

	staging bool
	id      uint64
	next    uint32
	// done is the ID of the last restore that took effect.
	done uint64
	list []*Restored

	// refused holds the IDs of the restores that were reported as having no effect.
	refused map[uint64]bool

	// unreadable lists the restores whose backups the state machine can't read.
	unreadable []uint64
}

// Restored is a restore that took effect.
type Restored struct {
	Index raft.Index // index of the last chunk
	ID    uint64
	State State
}

func (s *State) clone() State {
	return State{s.Hash, slices.Clone(s.Cells), s.sessions.clone()}
}

// Backup records the state in the backup of a restore that is about to begin. s is nil for a damaged backup.
func (h *History) Backup(id uint64, s *State) { h.restores.known[id] = s }

// TakenAt records the last index of the backup of a restore that is about to begin.
func (h *History) TakenAt(id uint64, last raft.Index) {
	if h.restores.takenAt == nil {
		h.restores.takenAt = map[uint64]raft.Index{}
	}
	h.restores.takenAt[id] = last
}

// Unreadable records that the state machine can't read the backup of a restore. No chunk of that backup may be
// committed.
func (h *History) Unreadable(id uint64) {
	h.restores.unreadable = append(h.restores.unreadable, id)
}

// Tried checks a trial restore. It must reject exactly the unreadable backups, and leave the state unchanged.
func (h *History) Tried(m *Member, id uint64, refusal error, applied raft.Index, got *State) {
	h.Check(slices.Contains(h.restores.unreadable, id) == (refusal != nil), "I36 restored whole",
		"m%d: the trial of restore %d wrongly accepts or rejects the backup: %v", m.Index, id, refusal)
	h.equivalent(m, applied, got)
}

// Restored returns the restores that took effect, in order.
func (h *History) Restored() []*Restored { return h.restores.list }

// before returns the last restore up to an index, or nil.
func (r *restores) before(i raft.Index) *Restored {
	for n := len(r.list) - 1; n >= 0; n-- {
		if r.list[n].Index <= i {
			return r.list[n]
		}
	}
	return nil
}

// staged processes a committed backup chunk. It is called in log order.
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

// ChunkAcked checks the result of a last chunk: it is an error unless the backup took effect. Reads
// that begin later see the backup, or a newer write. The chunk may have been sent twice, and
// another restore may have taken effect in between.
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

// RestoreEnded checks what the proposer of a backup is told in the end: with the outcome Committed
// the backup took effect, and with NotAppended it did not and never will.
func (h *History) RestoreEnded(id uint64, o raft.Outcome) {
	took := slices.ContainsFunc(h.restores.list, func(r *Restored) bool { return r.ID == id })
	h.Check(o == raft.Unknown || took == (o == raft.Committed), "I36 restored whole",
		"restore %d is reported as %v; took effect: %v", id, o, took)
	h.restores.refused[id] = o == raft.NotAppended
}
