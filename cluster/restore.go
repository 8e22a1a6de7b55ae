package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// To restore a missing or broken group, the cluster creates a hidden ("staged") group, restores the backup into it, and
// renames it to the original group's name.
//
// The new group's replicas also request the rename once they have the backup. That redoes the rename if a rollback of
// the cluster's directory has undone it.

var errRestoring = errors.New("the group is being restored from a backup; if that was " +
	"interrupted, repeat raftctl restore, or delete the group")

// Reserve implements [clusterhealth.Cluster].
func (c operated) Reserve(ctx context.Context, names []string) error {
	return c.proposeStage(ctx, directory.Stage{Names: names})
}

// Stage implements [clusterhealth.Cluster].
func (c operated) Stage(
	ctx context.Context, name string, last raft.Index, bytes int64,
) (adminjson.ClusterGroup, error) {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	request := roomRequest{Need: room.Need{Bytes: bytes, IsRestore: true}, Staged: directory.StagedName(name)}
	if err := c.checkDisks(ctx, request); err != nil {
		return adminjson.ClusterGroup{}, callError("restore", name, raft.NotAppended, err)
	}
	// Start the new group's log above index 1, to give the group an initial snapshot. The "waiting for a backup" flag
	// is stored in that snapshot (see bridge.Machine.AwaitBackup).
	err := c.proposeStage(ctx, directory.Stage{Names: []string{name}, First: max(last, 1) + 1})
	if err != nil {
		return adminjson.ClusterGroup{}, err
	}
	g := c.staged(name)
	created := g.Created
	err = c.await(ctx, func(s *directory.State) bool {
		g, _ = s.Group(directory.StagedName(name))
		return g.Phase == "" || g.Phase == directory.Ready || g.Created != created
	})
	if err != nil {
		err = fmt.Errorf("%w: %s", err, c.whyUnfinished(g))
	} else if g.Phase != directory.Ready || g.Created != created {
		err = errOvertaken
	}
	out := adminjson.ClusterGroup{Name: name, Group: g.ID, Replicas: g.Replicas}
	return out, callError("restore", name, raft.Unknown, err)
}

var errOvertaken = fmt.Errorf("%w: another restore or a deletion has discarded this one",
	clusterhealth.ErrRefused)

func (c *Cluster) staged(name string) (g directory.Group) {
	c.dir.read(func(s *directory.State) { g, _ = s.Group(directory.StagedName(name)) })
	return g
}

func (c operated) proposeStage(ctx context.Context, stage directory.Stage) (err error) {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	// Call lookUp only for its side effect: for an unknown name, it waits until the processes have registered their
	// existing groups in the cluster's directory.
	if _, err = c.lookUp(ctx, directory.StagedName(stage.Names[0])); err == nil {
		stage.Limit, err = c.awaitProcesses(ctx)
	}
	if err != nil {
		return callError("restore", "", raft.NotAppended, err)
	}
	err = c.propose(ctx, directory.Command{Stage: &stage})
	if errors.Is(err, directory.ErrFull) {
		return callError("restore", "", raft.NotAppended, c.tooManyGroups(stage.Limit))
	}
	return callError("restore", "", raft.Unknown, err)
}

// Restored implements [clusterhealth.Cluster].
func (c operated) Restored(ctx context.Context, id raft.GroupID) error {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	st := c.recordOf(id)
	name := directory.RealName(st.Name)
	if !st.Staged() && !st.dead {
		return nil
	}
	for {
		err := c.propose(ctx, directory.Command{Activate: id})
		if errors.Is(err, directory.ErrStale) {
			err = errOvertaken
		}
		if !errors.Is(err, directory.ErrDeleting) {
			return callError("restore", name, raft.Unknown, err)
		}
		err = c.await(ctx, func(s *directory.State) bool {
			old, _ := s.Group(name)
			return s.Free(name) || (old.Phase != "" && old.Phase != directory.Deleting)
		})
		if err != nil {
			if old := c.dir.group(name); old.Phase == directory.Deleting {
				err = fmt.Errorf("%w: %s", err, whyNotDeleted(old))
			}
			return callError("restore", name, raft.Unknown,
				fmt.Errorf("the new group has the backup, but the old one still has the name: %w", err))
		}
	}
}

// discardStaged deletes the hidden group that an unfinished restore of the named group has created. It does nothing if
// this process knows of no such group.
func (c *Cluster) discardStaged(ctx context.Context, name string) error {
	g := c.staged(name)
	if g.Phase == "" {
		return nil
	}
	return c.propose(ctx,
		directory.Command{Delete: &directory.Delete{Name: g.Name, Created: g.Created, ByLog: true}})
}

// Create implements [clusterhealth.Cluster]. Unlike [Cluster.Create], it fails at once if a group of this name is being
// restored.
func (c operated) Create(ctx context.Context, name string) error {
	if c.dir.group(name).Phase == directory.Restoring {
		return callError("create", name, raft.NotAppended,
			fmt.Errorf("%w: %w", clusterhealth.ErrRefused, errRestoring))
	}
	return c.Cluster.Create(ctx, name)
}

// Delete implements [clusterhealth.Cluster]. Unlike [Cluster.Delete], it can also delete the hidden group that an
// unfinished restore has created.
func (c operated) Delete(ctx context.Context, name string) error {
	if target := directory.RealName(name); target != name {
		return callError("delete", name, raft.Unknown, c.discardStaged(ctx, target))
	}
	return c.Cluster.Delete(ctx, name)
}

// Discard implements [clusterhealth.Cluster].
func (c operated) Discard(ctx context.Context, name string) error {
	if directory.RealName(name) != name {
		// The group belongs to an unfinished restore, so it has produced no events that Delete would wait for.
		return c.Delete(ctx, name)
	}
	return c.Cluster.Discard(ctx, name)
}

// AwaitsBackup implements [clusterhealth.Cluster].
func (operated) AwaitsBackup(n *node.Node) bool { return awaitsBackup(n) }

// awaitsBackup reports whether the replica's group was created as the target of a restore, and the replica has not
// applied the backup yet.
func awaitsBackup(n *node.Node) bool {
	m := bridge.MachineOf(n.StateMachine())
	return m == nil || m.AwaitsBackup()
}

// checkServes returns nil if the group answers a linearizable query, and is not still waiting for a backup to be
// restored into it.
func (c *Cluster) checkServes(ctx context.Context, n *node.Node) error {
	if awaitsBackup(n) {
		// Return early, because a linearizable read would wake an idle group.
		return errRestoring
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
	defer cancel()
	// Check again with a linearizable read. The local state can mislead: the replica may have applied nothing yet, or
	// may have loaded the backup only to test it.
	awaits, err := node.Query(ctx, n, func() (bool, error) { return awaitsBackup(n), nil })
	if awaits {
		return errRestoring
	}
	return err
}

// reportRestored completes a restore. It checks that the replacement group has applied the backup, and then gives it
// the original group's name.
func (c *Cluster) reportRestored(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if err := c.checkServes(ctx, n); err != nil {
		return err
	}
	return operated{c}.Restored(ctx, id)
}
