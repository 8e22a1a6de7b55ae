package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// notices holds a Host's durable records of which groups are deleted, and which processes are being drained of their
// replicas. A notice.Board is a set of such records.
type notices struct {
	saving sync.Mutex
	// stored is the in-memory copy of the records on disk. It is nil for a standalone replica.
	stored atomic.Pointer[notice.Board]

	// free lets the application release the state machine of a deleted group. Host.mu guards it.
	free func(raft.GroupID) error // see notice.Keeper.OnDeletion
	// unfreed lists the groups that were deleted before the application set its deletion callback. Host.mu guards it.
	unfreed []raft.GroupID
}

// Board returns the Host's records of which groups are deleted, and which processes are being drained of their
// replicas.
func (h *Host) Board() notice.Board {
	if b := h.notices.stored.Load(); b != nil {
		return *b
	}
	return notice.Board{}
}

func (h *Host) loadNotices() error {
	b, err := h.dataDir().LoadNotices()
	h.notices.stored.Store(&b)
	h.markDirty()
	return err
}

// record adds records of deleted groups and drained processes to those on disk, and returns when they are durable.
func (h *Host) record(records notice.Board) error {
	h.mu.Lock()
	refusal := h.refusal
	if refusal == nil {
		// Make the Host's shutdown wait for this write, so that the data directory stays locked.
		h.claims.Add(1)
		defer h.claims.Done()
	}
	h.mu.Unlock()
	if refusal != nil {
		return refusal
	}
	h.notices.saving.Lock()
	defer h.notices.saving.Unlock()
	before := h.Board()
	after := before.Merge(records)
	if after.Without(before).Empty() {
		return nil
	}
	if err := h.dataDir().SaveNotices(after); err != nil {
		return fmt.Errorf("store the records of deleted groups and drained processes: %w", err)
	}
	h.notices.stored.Store(&after)
	h.markDirty()
	if state := after.State(h.opts.ID); state != before.State(h.opts.ID) {
		h.log.Info("raft: an operator has changed whether this host takes replicas", "state",
			string(state))
	}
	return nil
}

// post stores records of deleted groups and drained processes, and erases the local replicas of the deleted groups. If
// erasing is slow or fails, the cleanup goroutine finishes it later. That is safe, because the stored record already
// keeps the replica from serving.
func (h *Host) post(ctx context.Context, records notice.Board) error {
	if err := h.record(records); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, noticePatience*h.opts.ElectionTimeout)
	defer cancel()
	for _, d := range records.Deletions {
		_ = h.discard(ctx, d.Group)
	}
	return nil
}

// noticePatience limits how long a Host, when told that a group is deleted, waits for the local replica to be erased
// before it replies. The unit is election timeouts.
const noticePatience = 2

var errRetired = errors.New("this process is retired, and takes no new groups; use another one, " +
	"or give the machine a new id and an empty directory")

// keeper is the part of a Host that only package admin uses.
type keeper struct{ *Host }

// Keeper returns the internal interface through which package admin records deleted groups and drained processes.
func (h *Host) Keeper() notice.Keeper { return keeper{h} }

// Post implements notice.Keeper.
func (k keeper) Post(ctx context.Context, b notice.Board) error { return k.post(ctx, b) }

// MaxGroups implements notice.Keeper.
func (k keeper) MaxGroups() int { return k.opts.MaxGroups }

// Changes implements notice.Keeper.
func (k keeper) Changes() uint64 { return k.changes.Load() }

// Trace implements notice.Keeper.
func (k keeper) Trace(id raft.GroupID) (life uint64, found bool) {
	if r, ok := k.Group(id); ok {
		return r.GroupLife(), true
	}
	if note, removed := k.store.Tombstone(id); removed {
		return k.movedAway(id, note)
	}
	if !k.stores(id) {
		return 0, false
	}
	if _, err := k.claim(id); err != nil {
		return k.Life(id), true
	}
	defer k.unclaim(id)
	return k.storedLife(id), true
}

// Expect implements notice.Keeper.
func (k keeper) Expect(g raft.GroupID, life uint64) {
	if r, ok := k.Group(g); ok {
		r.expectedLife.Store(life)
		k.markDirty()
	}
}

// Succeeds implements notice.Keeper. It reports whether the local replica belongs to a newer group that reuses the name
// of a deleted one. If the replica does not know its group's random ID yet, it counts as newer if it was created after
// the deletion was recorded.
func (k keeper) Succeeds(g raft.GroupID, deleted uint64) bool {
	if life := k.Life(g); life != 0 {
		return life != deleted && k.Board().Deleted(g, deleted)
	}
	r, ok := k.Group(g)
	return ok && deleted != notice.NoLife && slices.Contains(r.predecessors, deleted)
}

// Restored implements notice.Keeper.
func (k keeper) Restored(g raft.GroupID) int64 {
	if r, ok := k.Group(g); ok {
		return r.inbox.restored.Load()
	}
	return 0
}

// Copied implements notice.Keeper.
func (k keeper) Copied() int64 { return k.snapshots.Copied() }

// OnDeletion implements notice.Keeper.
func (k keeper) OnDeletion(f func(raft.GroupID) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notices.free = f
}
