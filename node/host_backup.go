package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// Backup writes a tar archive with a [Node.Backup] of each group, for [Host.Restore] and raftctl restore. Each backup
// has everything that its group acknowledged before the call, so each group needs a leader. The backups are taken one
// after the other, so the archive is not consistent across groups.
//
// Members that were removed from their group are left out, and so are deleted groups. If all members were removed,
// the error wraps [raft.ErrRemoved]. A Host that stores no group, as after a drain, writes an empty archive; raftctl backup
// saves the groups of all Hosts.
//
// If any other stored group does not run, or is deleted during the call, the error wraps [raft.ErrStopped]. If the state of
// a member has diverged, the error wraps [raft.ErrDiverged]. After an error, what was written to w is useless.
func (h *Host) Backup(ctx context.Context, w io.Writer) error {
	if w == nil {
		return hostError("backup", raft.NotAppended, errNilWriter)
	}
	var groups []raft.GroupID
	var hasRemoved bool
	for g, r := range h.runtime.Every() {
		switch {
		case h.runtime.Deleted(g):
		case r != nil && r.View().Removed:
			hasRemoved = true
		default:
			groups = append(groups, g)
		}
	}
	if hasRemoved && len(groups) == 0 {
		return hostError("backup", raft.NotAppended,
			fmt.Errorf("%w: none of this Host's members is still in its group; take the backup on another Host", raft.ErrRemoved))
	}
	members, err := h.membersOf(groups)
	if err == nil {
		err = backupfile.WriteArchive(ctx, w, h.opts.Cluster, groups,
			func(ctx context.Context, g raft.GroupID, w io.Writer) error {
				n := members[g]
				err := n.needLeader(ctx)
				if err == nil {
					_, err = n.Backup(ctx, w)
				}
				if err != nil && n.replica.Deleted() {
					err = fmt.Errorf("%w: the group was deleted meanwhile; take the backup again",
						raft.ErrStopped)
				}
				return err
			})
	}
	return hostError("backup", raft.NotAppended, err)
}

// Restore replaces the state of each group in an archive of [Host.Backup], as [Node.Restore] does.
// Other groups stay as they are. If a group of the archive does not run on this Host, nothing is
// changed, and the error wraps [raft.ErrStopped].
//
// If typed groups replace those that the archive was taken from, pass the archive through [Act]. For copies, unpack it with tar,
// and pass each backup through snapshot.HoldExport to [Node.Restore].
//
// The archive may be compressed with gzip or bzip2, and may have been unpacked and packed again.
// Backups that come before its groups.json are kept in a temporary file meanwhile.
//
// Groups are verified and restored one by one. After an error, some groups may already have the state of the backup,
// see [raft.OutcomeOf]: keep the writers stopped, and call Restore again.
func (h *Host) Restore(ctx context.Context, r io.Reader) error {
	if r == nil {
		return hostError("restore", raft.NotAppended, errNilReader)
	}
	a, err := backupfile.OpenArchive(r)
	if err != nil {
		return hostError("restore", raft.NotAppended, err)
	}
	defer a.Close()
	members, err := h.membersOf(a.Groups)
	if err != nil {
		return hostError("restore", raft.NotAppended, err)
	}
	var changed atomic.Bool
	err = a.Each(func(b *backupfile.Backup) error {
		n := members[b.Group]
		if err := n.needLeader(ctx); err != nil {
			return err
		}
		var backup io.Reader = b
		if answer, ok := r.(backupfile.Answered); ok {
			backup = backupfile.Answered{Reader: b, Hold: answer.Hold}
		}
		err := n.Restore(ctx, backup)
		if errors.Is(err, backupfile.ErrNeedsAnswer) {
			err = fmt.Errorf("%w. HoldExport takes one backup, so unpack the archive with tar, and call Node.Restore for each", err)
		}
		if raft.OutcomeOf(err) != raft.NotAppended {
			changed.Store(true)
		}
		return err
	})
	if changed.Load() {
		return hostError("restore", raft.Unknown, err)
	}
	return hostError("restore", raft.NotAppended, err)
}

// membersOf returns the members of the given groups. It fails unless the Host and all of those members are running.
func (h *Host) membersOf(groups []raft.GroupID) (map[raft.GroupID]*Node, error) {
	if !h.runtime.Runs() {
		return nil, raft.ErrStopped
	}
	members := map[raft.GroupID]*Node{}
	var missing []raft.GroupID
	for _, g := range groups {
		n, ok := h.Group(g)
		members[g] = n
		if !ok || !n.replica.Running() {
			missing = append(missing, g)
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%w: %s does not run %s", raft.ErrStopped, h.opts.ID,
			health.Some(missing, len(missing)))
	}
	return members, nil
}

// needLeader waits for a leader for about as long as an election takes. The limit keeps one leaderless group from
// blocking an operation on all groups.
func (n *Node) needLeader(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, 2*health.Patience*n.replica.ElectionTimeout())
	defer cancel()
	_, err := n.WaitLeader(wait)
	if raft.IsTimeout(err) && ctx.Err() == nil {
		return raft.ErrNoLeader
	}
	return err
}

func hostError(op string, o raft.Outcome, cause error) error {
	if cause == nil {
		return nil
	}
	return &raft.Error{Op: op, Outcome: o, Err: cause}
}
