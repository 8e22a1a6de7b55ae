package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/notice"
	"github.com/jraft-go/jraft/raft"
)

// DeleteGroup deletes this member's group for good, with the logs and snapshots of all its
// replicas. It may be called on any voter in a [Host], and needs a leader. Data that a state
// machine keeps itself is yours to delete, in admin.Replicas.Deleted.
//
// It returns nil when this replica is gone, and too few voters are left for a majority. A replica
// that has missed the deletion deletes itself when it reaches one of the voters again. The name may
// be used again at once: the new group is empty, and never mixes with replicas of the old one.
// Only the members are told, so a Host from which a replica has moved away still refuses to be one
// of the founders, see [Host.Remove], until package placement has brought it the news.
//
// After an error, see [raft.OutcomeOf]. Committed means that the deletion has begun, and that
// nothing can stop it. The call may be repeated, also after this member has ended, and never
// affects a later group of the same name. The error wraps [errors.ErrUnsupported] outside a Host,
// and [raft.ErrNotAllowed] on a learner.
func (n *Node) DeleteGroup(ctx context.Context) error {
	const op = "delete group"
	h, id := n.host, n.opts.Group
	if err := n.checkDeletion(ctx); err != nil {
		return n.wrap(op, raft.NotAppended, err)
	}
	c := n.status.Load().Configuration
	d := notice.Deletion{Group: id, Life: n.groupLife(), Seq: h.board().Next()}
	news := notice.Board{Deletions: []notice.Deletion{d}}
	// The others come first, so that nothing is deleted if all of them refuse.
	missed, refusals := n.announce(ctx, &c, news)
	begun := len(missed) < len(c.Members())-1 || n.deleted()
	if !begun && anyMajority(&c, missed) {
		return n.wrap(op, raft.Unknown, fmt.Errorf("no other member has confirmed it: %w", refusals))
	}
	err := h.record(news)
	if err != nil && !begun {
		return n.wrap(op, raft.Unknown, err)
	}
	if err == nil {
		err = h.discard(ctx, id)
	}
	if err == nil && anyMajority(&c, missed) {
		err = fmt.Errorf("a majority of the voters may serve until it learns of it: %w", refusals)
	}
	if err != nil {
		return n.wrap(op, raft.Committed, err)
	}
	return nil
}

// deleted reports whether this member's Host knows that its group is deleted.
func (n *Node) deleted() bool { return n.host.board().Deleted(n.opts.Group, n.groupLife()) }

// checkDeletion returns why this member can't delete its group. The read proves that its life is
// committed, and that it knows who the members are.
func (n *Node) checkDeletion(ctx context.Context) error {
	if n.host.private {
		return fmt.Errorf("%w: only the groups of Hosts can be deleted; stop the members, and delete "+
			"their directories", errors.ErrUnsupported)
	}
	if n.deleted() {
		return nil
	}
	_, err := n.Read(ctx)
	switch c := &n.status.Load().Configuration; {
	case n.deleted(): // meanwhile, which may have ended the read
		return nil
	case err != nil:
		return err
	case !c.IsVoter(n.opts.ID):
		return fmt.Errorf("%w: only a voter can delete its group", raft.ErrNotAllowed)
	case c.Life == 0:
		return fmt.Errorf("%w: the group has no life yet; upgrade all its members", errors.ErrUnsupported)
	}
	return nil
}

// announce tells the other members of the deletion, and returns who has not stored it, and why.
func (n *Node) announce(
	ctx context.Context, c *raft.Configuration, news notice.Board,
) (missed []raft.PeerID, why error) {
	members := c.Members()
	errs := make([]error, len(members))
	var calls sync.WaitGroup
	for i, p := range members {
		if p.ID == n.opts.ID {
			continue
		}
		calls.Go(func() {
			stored, err := n.host.exchange(ctx, p, tellNotices, news)
			if err == nil && !stored.Deleted(n.opts.Group, n.groupLife()) {
				err = errors.New("it does not run the group, or does not let this member delete it")
			}
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", p.ID, err)
			}
		})
	}
	calls.Wait()
	for i, p := range members {
		if errs[i] != nil {
			missed = append(missed, p.ID)
		}
	}
	return missed, errors.Join(errs...)
}

// anyMajority reports whether some members are a majority of the voters, or of the outgoing ones.
func anyMajority(c *raft.Configuration, ids []raft.PeerID) bool {
	return slices.ContainsFunc([][]raft.Peer{c.Voters, c.Outgoing}, func(voters []raft.Peer) bool {
		others := slices.DeleteFunc(slices.Clone(voters),
			func(p raft.Peer) bool { return slices.Contains(ids, p.ID) })
		return 2*len(others) < len(voters)
	})
}

// discard deletes the replica of a group, if the board says that its life is deleted.
func (h *Host) discard(ctx context.Context, id raft.GroupID) error {
	for {
		if life := h.knownLife(id); !h.stores(id) || life != 0 && !h.board().Deleted(id, life) {
			return nil
		}
		err := h.withClaim(ctx, id, func(g hosted) error {
			if !g.stored || !h.board().Deleted(id, h.storedLife(id)) {
				return nil
			}
			if n := g.node; n != nil {
				n.end(nil)
				<-n.closed
			}
			h.log.Info("raft: the group was deleted, so this host deletes its replica", "group", string(id))
			err := h.erase(id)
			if !h.stores(id) {
				h.free(id)
			}
			return err
		})
		if !errors.Is(err, ErrGroupInUse) {
			return err
		}
		select {
		case <-time.After(claimPause):
		case <-ctx.Done():
			return err
		}
	}
}

const claimPause = 10 * time.Millisecond

// free tells the application that a claimed group is gone, or leaves that to the janitor.
func (h *Host) free(id raft.GroupID) {
	h.mu.Lock()
	free := h.notices.free
	if free == nil && len(h.notices.unfreed) < h.opts.MaxGroups {
		h.notices.unfreed = append(h.notices.unfreed, id)
	}
	h.mu.Unlock()
	if free == nil {
		return
	}
	if err := free(id); err != nil {
		h.log.Warn("raft: the program could not free the state machine of a deleted group",
			"group", string(id), "error", err)
	}
}

// dropDeleted returns the messages that are not from a deleted group. The core tells lives apart,
// but a new member has none yet, and would follow a replica that has missed the deletion.
func (n *Node) dropDeleted(msgs []raft.Message) []raft.Message {
	b := n.host.notices.stored.Load()
	if b == nil || !b.Names(n.opts.Group) {
		return msgs
	}
	deleted := func(life uint64) bool { return b.Deleted(n.opts.Group, life) }
	stale := func(m raft.Message) bool {
		if m.Envelope.Life != 0 {
			return deleted(m.Envelope.Life)
		}
		// Entries may come without the life, but those that a new member could take begin with it.
		entries, ok := m.Body.(*message.AppendEntries)
		return ok && slices.ContainsFunc(entries.Entries, func(e raft.Entry) bool {
			if e.Kind != raft.EntryConfiguration {
				return false
			}
			c, err := raft.DecodeConfiguration(e.Index, e.Data)
			return err == nil && deleted(c.Life)
		})
	}
	if !slices.ContainsFunc(msgs, stale) {
		return msgs
	}
	return slices.DeleteFunc(slices.Clone(msgs), stale)
}
