package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// reconcile bootstraps, shuts down or deletes the local replica of a group, to match this process's copy of the
// directory state. A stale copy does no harm: deletions are never undone, and a process is allowed to bootstrap each
// group only once (see replicas.permits).
func (c *Cluster) reconcile(id raft.GroupID) error {
	permit, current := c.replicas.takePermit(id), c.dir.current.Load()
	st := c.recordOf(id)
	g := st.Group
	switch {
	case st.deleted():
		c.setReporter(id, noMilestone, nil)
		return c.dropDeleted(id, g)
	case st.givenUp:
		permit = nil
	case st.otherLife:
		c.log.Warn("cluster: this process stores another group than the one that the cluster has "+
			"adopted under that id. It is kept, and not served; check the seeds", "group", string(id))
	}
	// founder is true if this process is an initial voter of a group that is being bootstrapped. If the process has
	// restarted since it was chosen, it has lost its permit to bootstrap, and joins with an empty replica instead. It
	// does so only once its directory state is up to date, because an old state may show a bootstrap that finished long
	// ago.
	founder := g.Phase == directory.Founding && g.Lists(c.hostOpts.ID) && (current || permit != nil)
	n, runs := c.host.Group(id)
	_, stored := c.replicas.unstarted.Load(id)
	var err error
	if !runs && (stored || founder || permit != nil) {
		o := node.Options{Group: id, Peers: peersOf(g.Founders), Bootstrap: node.BootstrapNever}
		if permit != nil {
			// Bootstrap only if the group is still being created. If the other initial voters have already finished,
			// the replica starts empty: it is still needed, because the group's configuration lists it as a voter.
			if o.Peers = peersOf(permit); founder {
				o.Bootstrap, o.FirstIndex = node.BootstrapIfEmpty, g.First
			}
		}
		n, err = c.runReplica(o)
	}
	task := noMilestone
	switch {
	case st.claimable && current && (n != nil || stored):
		task = claiming
	case n == nil || st.otherLife:
	case g.Phase == directory.Founding:
		task = founding
	case g.Phase == directory.Deleting, g.Phase == directory.Ready && hasEnded(n):
		task = ending
	case g.Staged():
		task = restoring
	}
	if c.setReporter(id, task, n); err != nil {
		c.replicas.returnPermit(id, permit)
		return err
	}
	c.replicas.unstarted.Delete(id)
	switch {
	// A deletion is waiting for the processes to drop their replicas. The local replica belongs to a different group
	// that has the same ID, so report that there is nothing to drop.
	case g.Counted():
		return c.reportDropped(id, g)
	case n != nil && st.givenUp:
		return c.dropUnused(id, n)
	}
	return nil
}

// remove deletes a replica. If its state machine hangs, the deletion continues in the background.
func (c *Cluster) remove(id raft.GroupID) error {
	ctx, cancel := context.WithTimeout(c.life, c.timeout)
	defer cancel()
	err := c.host.Remove(ctx, id)
	if errors.Is(err, context.DeadlineExceeded) {
		return node.ErrGroupInUse
	}
	return err
}

// dropUnused deletes the replica of an abandoned bootstrap attempt, unless it has data.
func (c *Cluster) dropUnused(id raft.GroupID, n *node.Node) error {
	used, err := c.hasData(n)
	if err != nil {
		return err
	}
	if !used {
		return c.remove(id)
	}
	c.log.Error("cluster: the directory has gone back in time, and taken a group with data for a "+
		"failed creation. Its name may now lead to an empty group. The replica is kept; see raftctl "+
		"adopt", "group", string(id))
	return nil
}

func peersOf(founders []directory.Founder) (peers []raft.Peer) {
	for _, f := range founders {
		peers = append(peers, raft.Peer{ID: f.ID, Addr: f.Addr})
	}
	return peers
}

// dropDeleted erases the local replica of a deleted group. On a retired process it only stops the replica, and leaves
// the data for an operator; see kept.go.
func (c *Cluster) dropDeleted(id raft.GroupID, g directory.Group) error {
	drop := c.remove
	if c.mustKeep(id) {
		drop = c.keep
	}
	if err := drop(id); err != nil {
		return err
	}
	c.replicas.unstarted.Delete(id)
	return c.reportDropped(id, g)
}

// reportDropped notifies the directory group that this process no longer runs a replica of the deleted group g. It does
// nothing unless the deletion is waiting for this process's confirmation.
func (c *Cluster) reportDropped(id raft.GroupID, g directory.Group) error {
	if !g.Counted() || !g.Lists(c.hostOpts.ID) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.life, attemptTimeouts*c.timeout)
	defer cancel()
	return c.propose(ctx, directory.Command{Dropped: &directory.Replica{ID: id, On: c.hostOpts.ID}})
}

func (r *replicas) takePermit(id raft.GroupID) []directory.Founder {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer delete(r.permits, id)
	return r.permits[id]
}

// returnPermit puts back a permit to bootstrap a group (see replicas.permits), for the next attempt to start the
// replica.
func (r *replicas) returnPermit(id raft.GroupID, permit []directory.Founder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if permit != nil {
		r.permits[id] = permit
	}
}

// milestone is an event in a group's lifecycle that a replica must report to the directory group.
type milestone int

const (
	noMilestone milestone = iota
	// founding is reached when a new group has committed its first entry.
	founding
	// claiming applies to a stored group that the directory group does not know. The replica reports first that the
	// group exists, and later that it serves requests.
	claiming
	// restoring is reached when a group that was created for a restore has applied its backup.
	restoring
	// ending is reached when a group that is being deleted has committed the entry that shuts it down.
	ending
)

// reporter is a goroutine that waits for an event in a replica's lifecycle, such as the end of the bootstrap, and
// reports the event to the directory group.
type reporter struct {
	milestone milestone
	replica   *node.Node
	cancel    context.CancelFunc
}

// setReporter ensures that a goroutine is running which notifies the directory group when replica n reaches the
// lifecycle event e. A group has at most one such goroutine, so any other is canceled.
func (c *Cluster) setReporter(id raft.GroupID, e milestone, n *node.Node) {
	r := &c.replicas
	r.mu.Lock()
	defer r.mu.Unlock()
	if h, has := r.reporters[id]; has && h.milestone == e && h.replica == n {
		return
	} else if has {
		h.cancel()
		delete(r.reporters, id)
	}
	if e == noMilestone {
		return
	}
	report := [...]func(context.Context, raft.GroupID, *node.Node) error{
		founding: c.reportFounded, claiming: c.claim, restoring: c.reportRestored, ending: c.endGroup,
	}[e]
	ctx, cancel := context.WithCancel(c.life)
	r.reporters[id] = reporter{e, n, cancel}
	c.spawn(func() {
		for pause := c.timeout / retriesPerTimeout; report(ctx, id, n) != nil && sleep(ctx, pause); {
			pause = min(2*pause, attemptTimeouts*c.timeout)
		}
	})
}

// reportFounded waits until a new group has committed an entry, and then marks the group Ready in the directory group.
// It skips the wait if the replica already has application data. Such a group was Ready before, and looks new only
// because the directory group was rolled back.
func (c *Cluster) reportFounded(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if used, _ := c.hasData(n); !used {
		if st := c.recordOf(id); st.Staged() {
			c.awaitVersion(ctx, n)
		}
		if _, err := n.Read(ctx); err != nil {
			return err
		}
		// A follower waits one election timeout before it reports the group as Ready. Its report is needed only if the
		// group's leader can't reach the directory group.
		if n.Status().Role != node.Leader && !sleep(ctx, c.timeout) {
			return ctx.Err()
		}
	}
	return c.propose(ctx, directory.Command{Ready: id})
}

// awaitVersion waits, for a limited time, until n's group has raised its version to the application's version. A group
// that was created to receive a backup needs this, because it rejects backups that are newer than its own version.
func (c *Cluster) awaitVersion(ctx context.Context, n *node.Node) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
	defer cancel()
	for n.Status().Configuration.Version < c.version && sleep(ctx, c.timeout/retriesPerTimeout) {
	}
}

// locateAll passes the current addresses of the processes to all local replicas, if an address has changed. It returns
// the current addresses, which the caller passes to the next call for comparison.
func (c *Cluster) locateAll(before map[raft.PeerID]string) map[raft.PeerID]string {
	now, moved := map[raft.PeerID]string{}, false
	var peers []raft.Peer
	c.dir.read(func(s *directory.State) {
		for _, p := range s.Processes() {
			now[p.ID], peers = p.Addr, append(peers, p.Peer())
			moved = moved || before[p.ID] != p.Addr && s.Load(p.ID) > 0
		}
	})
	if moved {
		for n := range c.host.Groups() {
			locate(n, peers)
		}
	}
	return now
}

// locate passes address hints to a replica, for each member whose process has another address than the replica's
// configuration lists.
func locate(n *node.Node, processes []raft.Peer) {
	conf := n.Status().Configuration
	hints := slices.DeleteFunc(slices.Clone(processes), func(p raft.Peer) bool {
		member, ok := conf.Peer(p.ID)
		return !ok || member.Addr == p.Addr
	})
	if len(hints) > 0 {
		n.Locate(hints)
	}
}
