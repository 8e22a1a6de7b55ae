package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// ErrNoGroup means that the cluster has no group of that name: it was never created, its creation
// is not complete, or it was deleted.
var ErrNoGroup = directory.ErrNoGroup

// Create makes an empty group, and returns when every process can use it. If the group exists, Create succeeds without
// changing it. A name has 1 to 48 letters, digits or any of "._-".
//
// Create blocks while the cluster's directory is unavailable, fewer than Options.Replicas processes have joined, or a
// group of that name is being deleted or restored. It gives up when ctx ends. After an error the group may still be
// created, unless [raft.OutcomeOf] returns NotAppended. It is always safe to retry.
//
// The error wraps [node.ErrTooManyGroups] if the cluster has 100,000 groups, or as many as HostOptions.MaxGroups allows
// on its processes. A process with its states on disk has a lower limit. The error wraps [raft.ErrDiskFull] if such
// processes are needed, and their disks have no room.
func (c *Cluster) Create(ctx context.Context, name string) error {
	return c.change(ctx, "create", name, func(ctx context.Context) (raft.Outcome, error) { return c.create(ctx, name) })
}

func (c *Cluster) create(ctx context.Context, name string) (raft.Outcome, error) {
	if err := directory.CheckName(name); err != nil && c.dir.group(name).Phase != directory.Ready {
		// Reject an invalid name only for a new group. Groups that were created outside this package may have such
		// names.
		return raft.NotAppended, err
	}
	g, err := c.lookUp(ctx, name)
	if err != nil {
		return raft.NotAppended, err
	}
	if g.Phase == directory.Ready {
		return raft.NotAppended, nil
	}
	for g.Phase == "" || !settled(g) {
		limit, err := c.awaitRoom(ctx, name)
		if err == nil && c.dir.group(name).Phase == "" {
			err = c.checkDisks(ctx, roomRequest{})
		}
		if err != nil {
			return raft.NotAppended, err
		}
		err = c.record(ctx, directory.Create{Name: name, Limit: limit})
		switch {
		case errors.Is(err, directory.ErrDeleting):
			continue
		case errors.Is(err, directory.ErrFull):
			return raft.NotAppended, c.tooManyGroups(limit)
		case err != nil:
			return raft.Unknown, err
		}
		g = c.dir.group(name)
		break
	}
	// If the group is deleted meanwhile, the creation still counts as successful.
	g, err = c.awaitGroup(ctx, name, func(now directory.Group) bool {
		return now.Created != g.Created || now.Phase == "" || now.Phase == directory.Ready ||
			!settled(now)
	})
	if err != nil {
		return raft.Unknown, fmt.Errorf("%w: %s; the cluster keeps trying", err, c.whyUnfinished(g))
	}
	return raft.Committed, nil
}

func (c *Cluster) tooManyGroups(limit int) error {
	return fmt.Errorf("%w: the cluster has room for %d; delete a group, or, up to %d, add processes "+
		"or raise HostOptions.MaxGroups%s", node.ErrTooManyGroups, limit, directory.MaxGroups, c.diskLimitHint())
}

var errCreationOpen = errors.New("the directory's answer was lost, and the group may have been " +
	"created and deleted meanwhile")

// record adds a new group to the cluster's directory. If the outcome is unknown, it retries only while the directory's
// entry for that name is unchanged. Otherwise a retry could recreate a group that someone has just deleted.
func (c *Cluster) record(ctx context.Context, create directory.Create) error {
	touched, stop := c.dir.follow(create.Name)
	defer stop()
	var refusal error
	open := false
	err := c.askLeader(ctx, func(ctx context.Context, n *node.Node) (err error) {
		if open {
			if err := c.readOwn(ctx, n); err != nil {
				return err
			}
			if len(touched) > 0 {
				if c.dir.group(create.Name).Phase == "" {
					refusal = errCreationOpen
				}
				return nil
			}
		}
		refusal, err = c.proposeOnce(ctx, n, directory.Command{Create: &create})
		open = open || raft.OutcomeOf(err) != raft.NotAppended
		return err
	})
	return cmp.Or(err, refusal)
}

// awaitRoom waits until no group of this name is being deleted or restored, and enough processes have joined to place a
// new group. It returns the maximum number of groups that the cluster can hold.
func (c *Cluster) awaitRoom(ctx context.Context, name string) (limit int, err error) {
	if g, err := c.awaitGroup(ctx, name, settled); err != nil && g.Phase == directory.Restoring {
		return 0, fmt.Errorf("%w: %w", err, errRestoring)
	} else if err != nil {
		return 0, fmt.Errorf("%w: an earlier group of that name is not deleted yet: %s", err,
			whyNotDeleted(g))
	}
	return c.awaitProcesses(ctx)
}

// awaitProcesses waits until enough processes have joined to place a group. It returns how many groups fit on them.
func (c *Cluster) awaitProcesses(ctx context.Context) (limit int, err error) {
	var processes int
	err = c.await(ctx, func(s *directory.State) bool {
		processes, limit = s.Room(c.opts.Replicas)
		return processes >= c.opts.Replicas
	})
	if err != nil {
		return 0, fmt.Errorf("%w: a group needs %d processes that are not drained, and the cluster "+
			"has %d", err, c.opts.Replicas, processes)
	}
	return limit, nil
}

// settled reports whether g is neither being deleted nor being restored.
func settled(g directory.Group) bool {
	return g.Phase != directory.Deleting && g.Phase != directory.Restoring
}

func (c *Cluster) whyUnfinished(g directory.Group) string {
	var reserved bool
	c.dir.read(func(s *directory.State) { reserved = s.Reserved(g.Name) })
	switch {
	case g.Phase == directory.Founding:
		return fmt.Sprintf("the group has not reported a leader among %v", g.Replicas)
	case g.Phase == directory.Found:
		return whyNotAdopted(g)
	case reserved:
		return fmt.Sprintf("a process has missed the deletion of an earlier group of that name, which "+
			"keeps the name reserved for about %v", trustTimeouts*c.timeout)
	}
	return fmt.Sprintf("the group is not placed yet, which needs the directory's leader, and %d "+
		"processes with free capacity, most of them running", c.opts.Replicas)
}

func whyNotAdopted(g directory.Group) string {
	return fmt.Sprintf("the group is older than the directory, and has not reported a leader among "+
		"%v; start those processes, recover the group, or delete it", g.Replicas)
}

func whyNotDeleted(g directory.Group) string {
	return fmt.Sprintf("the group has not ended, and its replicas on %v may still serve. Start "+
		"the processes that raftctl members shows as silent or dead, or run raftctl drain ID --retire "+
		"for those that are gone for good. %s", g.Replicas, directory.RetireDanger)
}

// Delete permanently deletes a group and all its data. When it returns, commands and linearizable queries on the group
// fail, and the name can be used for a new, empty group. The replicas are deleted soon after, or when their processes
// come back. Deleting a group that does not exist is not an error.
//
// If the group sends the events of a [typed.Feed] to receivers, Delete first waits until every receiver has them all,
// even a receiver that this program does not define. Some commands fail with [raft.ErrBusy] meanwhile. If events remain after
// a minute or when ctx ends, the error wraps [typed.ErrUndelivered], and the group keeps running. If any process
// defines a delivery, a group that does not answer within a few election timeouts counts as having events left.
// [Cluster.Discard] deletes such a group anyway. The error says how many events are for a receiver that this program lacks.
//
// Delete needs the cluster's directory and a majority of the group, and waits for them until ctx ends. If the group has
// no majority or hangs, Delete instead waits until every process that may have a replica has learned of the deletion.
// It skips retired processes, which an operator has declared permanently gone. If [raft.OutcomeOf] returns Committed
// for the error, the cluster completes the deletion by itself. It is safe to retry, unless the name has been reused.
//
// A retired process that still runs behind a network partition may go on acknowledging writes to the deleted group. To
// preserve those writes, it keeps its replica. [Cluster.Health] reports the replica until an operator discards it.
func (c *Cluster) Delete(ctx context.Context, name string) error {
	return c.change(ctx, "delete", name, func(ctx context.Context) (raft.Outcome, error) { return c.delete(ctx, name, true) })
}

// Discard is like [Cluster.Delete], but drops the events that the group has not yet sent to their receivers. Use it
// when Delete would wait forever: sending is suspended after a restore (see [typed.Release]), the program no longer
// defines the receiver, or the receiver or the group's majority is permanently gone.
func (c *Cluster) Discard(ctx context.Context, name string) error {
	return c.change(ctx, "delete", name, func(ctx context.Context) (raft.Outcome, error) { return c.delete(ctx, name, false) })
}

func (c *Cluster) delete(ctx context.Context, name string, deliver bool) (raft.Outcome, error) {
	g, err := c.lookUp(ctx, name)
	if err != nil {
		return raft.NotAppended, err
	}
	wasStaged := c.staged(name).Phase != ""
	if err := c.discardStaged(ctx, name); err != nil {
		return raft.Unknown, err
	}
	g = c.dir.group(name)
	if g.Phase == "" && !wasStaged {
		return raft.NotAppended, nil
	}
	if g.Phase == "" || g.Phase == directory.Restoring {
		return raft.Committed, nil
	}
	if deliver && c.mustAwaitDeliveries(ctx, g) {
		if outcome, err := c.endWhenDelivered(ctx, g); err != nil && wasStaged {
			return raft.Unknown, err
		} else if err != nil {
			return outcome, err
		}
	}
	created := g.Created
	err = c.propose(ctx,
		directory.Command{Delete: &directory.Delete{Name: name, Created: created, ByLog: true}})
	if err != nil {
		return raft.Unknown, err
	}
	g, err = c.awaitGroup(ctx, name, func(now directory.Group) bool { return now.Created != created })
	if err != nil {
		err = fmt.Errorf("%w: %s", err, whyNotDeleted(g))
	}
	return raft.Committed, err
}

// Groups returns the sorted names of the groups. A group is listed once it is fully created, and until it is fully
// deleted. The list reflects every Create and Delete that has already returned on any process.
//
// Groups blocks while the cluster's directory is unavailable, or is new and still discovering the existing groups. It
// gives up when ctx ends.
func (c *Cluster) Groups(ctx context.Context) ([]string, error) {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	// Look up an unused name, only to wait until the local list of groups is up to date and complete.
	if _, err := c.lookUp(ctx, ""); err != nil {
		return nil, routecalls.RequestOf(ctx).Mark(callError("list groups", "", raft.NotAppended, err))
	}
	var names []string
	c.dir.read(func(s *directory.State) {
		for g := range s.Groups() {
			if g.Phase != directory.Placing && g.Phase != directory.Founding && !g.Staged() {
				names = append(names, g.Name)
			}
		}
	})
	slices.Sort(names)
	return names, nil
}

// resolve returns the directory's record of the named group, if the group is Ready. The record may come from a stale
// cache. During a deletion the group may still answer other processes, so resolve waits for the deletion to finish
// before it returns ErrNoGroup.
func (c *Cluster) resolve(ctx context.Context, name string) (directory.Group, error) {
	if g := c.dir.group(name); g.Phase == directory.Ready {
		return g, nil
	}
	ctx, cancel := c.bound(ctx)
	defer cancel()
	if _, err := c.lookUp(ctx, name); err != nil {
		return directory.Group{}, err
	}
	g, err := c.awaitGroup(ctx, name, func(g directory.Group) bool {
		return settled(g) && g.Phase != directory.Found
	})
	switch {
	case err != nil && g.Phase == directory.Found:
		return directory.Group{}, fmt.Errorf("%w: %s", err, whyNotAdopted(g))
	case err != nil && g.Phase == directory.Restoring:
		return directory.Group{}, fmt.Errorf("%w: %w", err, errRestoring)
	case err != nil:
		return directory.Group{}, fmt.Errorf("%w: the group is being deleted: %s", err, whyNotDeleted(g))
	case g.Phase != directory.Ready:
		return directory.Group{}, ErrNoGroup
	}
	return g, nil
}

// change runs a creation or a deletion, and returns its error. It also counts the change as a command of the HTTP request in
// ctx, so that a failure of the route does not claim that nothing has changed. If run finds nothing to do, it returns
// the outcome NotAppended and no error.
func (c *Cluster) change(ctx context.Context, op, name string, run func(context.Context) (raft.Outcome, error)) error {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	request := routecalls.RequestOf(ctx)
	request.BeginCommand()
	defer request.EndCommand()
	outcome, err := run(ctx)
	err = callError(op, name, outcome, err)
	if outcome == raft.NotAppended {
		return request.Mark(err)
	}
	return request.NoteOutcome(err)
}

func callError(op, name string, outcome raft.Outcome, err error) error {
	if err == nil {
		return nil
	}
	return &raft.Error{Op: op, Group: raft.GroupID(name), Outcome: outcome, Err: err}
}
