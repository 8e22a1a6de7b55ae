package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Remove does the work of node.Host.Remove, which documents it.
func (h *Host) Remove(ctx context.Context, id raft.GroupID) error {
	if err := errors.Join(id.Validate(), ctx.Err()); err != nil {
		return err
	}
	return h.withClaim(ctx, id, func(g hosted) error {
		if r := g.replica; r != nil {
			r.handOver(ctx)
			r.End(nil)
			<-r.closed
		}
		return h.erase(id)
	})
}

// withClaim claims a group for a function, which goes on in the background if ctx ends.
func (h *Host) withClaim(ctx context.Context, id raft.GroupID, f func(hosted) error) error {
	g, err := h.claim(id)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		err := f(g)
		h.unclaim(id)
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("still waiting for the state machine or the disk: %w", ctx.Err())
	}
}

// erase deletes a claimed group that has no running member. The tombstone comes first: a log whose
// snapshots are gone would be a damaged member, while leftover snapshots are only garbage.
func (h *Host) erase(id raft.GroupID) error {
	h.mu.RLock()
	g := *h.groups[id]
	h.mu.RUnlock()
	if g.stored {
		var note []byte
		if g.takenOut || h.loggedAsTakenOut(id) {
			note = binary.LittleEndian.AppendUint64([]byte{noteTakenOut}, h.storedLife(id))
		}
		if err := h.writeTombstone(id, note); err != nil {
			return err
		}
		h.mu.Lock()
		*h.groups[id] = hosted{claimed: true}
		h.mu.Unlock()
		h.log.Info("raft: removed a group from this host", "group", string(id))
	}
	return h.dataDir().RemoveGroup(id)
}

// noteTakenOut is a flag in the first byte of a tombstone's note: the group has continued without
// this member. The group's life may follow.
const noteTakenOut = 1

// movedAway reports whether a tombstone is that of a group that lives on elsewhere, and returns its
// life; 0: unknown.
func (h *Host) movedAway(id raft.GroupID, note []byte) (life uint64, moved bool) {
	if len(note) == 0 || note[0]&noteTakenOut == 0 {
		return 0, false
	}
	if len(note) > 8 {
		life = binary.LittleEndian.Uint64(note[1:])
	}
	b := h.Board()
	return life, !b.Deleted(id, life) && (life != 0 || !b.Names(id))
}

// GroupLife returns the life of the group that this member belongs to; 0: none yet.
func (r *Replica) GroupLife() uint64 {
	return cmp.Or(r.view.Load().Configuration.Life, r.expectedLife.Load())
}

// Life returns the life of a stored group, if its member or its log says it; else 0.
func (h *Host) Life(id raft.GroupID) uint64 {
	var g hosted
	h.mu.RLock()
	if found := h.groups[id]; found != nil {
		g = *found
	}
	h.mu.RUnlock()
	if g.replica != nil {
		return g.replica.GroupLife()
	}
	if g.life != 0 {
		return g.life
	}
	s, _ := h.store.Load(id) // what is left of a damaged log will do
	if len(s.Configurations) == 0 {
		return 0
	}
	last := &s.Configurations[len(s.Configurations)-1]
	c, _ := raft.DecodeConfiguration(last.Index, last.Data)
	return c.Life
}

// storedLife returns the life of a claimed group; 0: it has none, or it can't be read.
func (h *Host) storedLife(id raft.GroupID) uint64 {
	life := h.Life(id)
	if _, started := h.Group(id); life != 0 || started {
		return life
	}
	return h.dataDir().LifeInSnapshots(id)
}

func (h *Host) stores(id raft.GroupID) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.groups[id] != nil && h.groups[id].stored
}

// loggedAsTakenOut reports whether the last configuration in a group's log lacks this member.
func (h *Host) loggedAsTakenOut(id raft.GroupID) bool {
	s, err := h.store.Load(id)
	if err != nil || len(s.Configurations) == 0 {
		return false
	}
	last := &s.Configurations[len(s.Configurations)-1]
	c, err := raft.DecodeConfiguration(last.Index, last.Data)
	_, member := c.Peer(h.opts.ID)
	return err == nil && !member
}

// writeTombstone does not give up for lack of space: a tombstone that is in the store's buffer
// takes effect with the next write, so no member may start on that log again.
func (h *Host) writeTombstone(id raft.GroupID, note []byte) error {
	for {
		err := h.engine.AfterWrites(func() error { return h.store.Remove(id, note) })
		if !errors.Is(err, logmanager.ErrAgain) {
			return err
		}
		select {
		case <-time.After(tombstonePause):
		case <-h.done:
			return err
		}
	}
}

const tombstonePause = 250 * time.Millisecond

// checkTombstone prepares the start of a group that may have been removed.
func (h *Host) checkTombstone(o *Options) error {
	note, removed := h.store.Tombstone(o.Group)
	if !removed {
		return nil
	}
	if _, moved := h.movedAway(o.Group, note); moved && o.bootstraps() {
		return fmt.Errorf("%w; the group lives on in other processes, so it is not bootstrapped again "+
			"here. To join it, or a new group of that name, start without BootstrapIfEmpty. If no process "+
			"has a group of that name any more, raftctl delete-group ends this refusal", raft.ErrRemoved)
	}
	return h.dataDir().RemoveGroup(o.Group) // the new member must not find the old one's snapshots
}

// sweep deletes the files that a crash has left of removed groups.
func (h *Host) sweep() {
	for _, id := range h.store.Removed() {
		if err := h.dataDir().RemoveGroup(id); err != nil {
			h.log.Warn("raft: can't delete the snapshots of a removed group; they only take space",
				"group", string(id), "error", err)
		}
	}
}
