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

// notices is a Host's durable list of deleted groups, and of processes that must take no replicas.
type notices struct {
	saving sync.Mutex
	// stored is the in-memory copy of the records on disk. It is nil for a standalone replica.
	stored atomic.Pointer[notice.Board]

	// free lets the application release the state machine of a deleted group. Host.mu guards it.
	free func(raft.GroupID) error // see notice.Keeper.OnDeletion
	// unfreed lists the groups that were deleted before the application set its deletion callback. Host.mu guards it.
	unfreed []raft.GroupID
}

// Board returns the Host's list of deleted groups, and of processes that must take no replicas.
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

// record merges the given records into the Host's [notice.Board], and returns when the result is on disk.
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

// post stores the records, and erases the local replicas of the groups that they mark as deleted. If erasing is slow or
// fails, the cleanup goroutine finishes it. Meanwhile the stored record keeps the replica from serving.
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

// noticePatience is how many election timeouts a request to delete a group waits for the local replica to be erased.
const noticePatience = 2

var errRetired = errors.New("this process is retired, and takes no new groups; use another one, " +
	"or give the machine a new id and an empty directory")

// keeper wraps a Host to implement notice.Keeper for package admin.
type keeper struct{ *Host }

// Keeper returns the Host's internal interface for package admin.
func (h *Host) Keeper() notice.Keeper { return keeper{h} }

// Post implements notice.Keeper.
func (k keeper) Post(ctx context.Context, b notice.Board) error { return k.post(ctx, b) }

// MaxGroups implements notice.Keeper.
func (k keeper) MaxGroups() int {
	if limit := int(k.room.limit.Load()); limit > 0 {
		return min(limit, k.opts.MaxGroups)
	}
	return k.opts.MaxGroups
}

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

// Inspect implements notice.Keeper.
func (k keeper) Inspect(id raft.GroupID) (notice.Unstarted, error) {
	g, err := k.claim(id)
	if err != nil {
		return notice.Unstarted{}, err
	}
	defer k.unclaim(id)
	if g.replica != nil {
		return notice.Unstarted{}, fmt.Errorf("%w: its member has just started", ErrGroupInUse)
	}
	return k.readStopped(id)
}

// readStopped describes a replica that does not run. The caller must have claimed its group.
func (h *Host) readStopped(id raft.GroupID) (notice.Unstarted, error) {
	log, logErr := h.store.Load(id)
	newest, err := h.dataDir().NewestSnapshotOf(id)
	if err := errors.Join(logErr, err); err != nil {
		return notice.Unstarted{}, err
	}
	u := notice.Unstarted{Configuration: newest.Configuration, Last: newest.Last, HasStore: h.hasStateFiles(id)}
	// A crash during an installation leaves a log that the snapshot has superseded.
	if log.Last.Term < newest.Last.Term || log.Last.Index < newest.Last.Index {
		return u, nil
	}
	u.Last = log.Last
	if n := len(log.Configurations); n > 0 && log.Configurations[n-1].Index > u.Configuration.Index {
		last := &log.Configurations[n-1]
		u.Configuration, err = raft.DecodeConfiguration(last.Index, last.Data)
	}
	return u, err
}

// Expect implements notice.Keeper.
func (k keeper) Expect(g raft.GroupID, life uint64) {
	if r, ok := k.Group(g); ok {
		r.expectedLife.Store(life)
		k.markDirty()
	}
}

// Succeeds implements notice.Keeper. It reports whether the local replica belongs to a new group that reuses a deleted
// group's name. A replica without a random group ID qualifies if it was created after the deletion was recorded.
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

// InstallFailure implements notice.Keeper.
func (k keeper) InstallFailure(g raft.GroupID) error {
	if r, ok := k.Group(g); ok {
		return r.installFailure(r.Status().View)
	}
	return nil
}

// Backlogged implements notice.Keeper.
func (k keeper) Backlogged(g raft.GroupID) bool {
	r, ok := k.Group(g)
	return ok && r.View().Backlogged
}

// Copied implements notice.Keeper.
func (k keeper) Copied() int64 { return k.snapshots.Copied() }

// OnDeletion implements notice.Keeper.
func (k keeper) OnDeletion(f func(raft.GroupID) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notices.free = f
}
