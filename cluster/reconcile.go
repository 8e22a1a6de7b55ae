package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// reconcile bootstraps, shuts down or deletes a group's local replica, to match this process's copy of the cluster's
// directory. A stale copy is harmless: deletions are final, and a process may bootstrap each group only once (see
// replicas.permits).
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
	// founder is true if this process is an initial voter of a group that is being bootstrapped. After a restart
	// (permit == nil), the process may only join with an empty replica. That requires an up-to-date copy of the
	// cluster's directory, because a stale one may show a bootstrap that ended long ago.
	founder := g.Phase == directory.Founding && g.Lists(c.hostOpts.ID) && (current || permit != nil)
	n, runs := c.host.Group(id)
	_, stored := c.replicas.unstarted.Load(id)
	var err error
	if !runs && (stored || founder || permit != nil) {
		o := node.Options{Group: id, Peers: peersOf(g.Founders), Bootstrap: node.BootstrapNever}
		if permit != nil {
			// Bootstrap only if the group is still being created. Otherwise start with an empty log, because the group
			// still counts on this replica as a voter.
			o.Peers = peersOf(permit)
			if founder {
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
	c.setReporter(id, task, n)
	if err != nil {
		c.replicas.returnPermit(id, permit)
		return err
	}
	c.replicas.unstarted.Delete(id)
	switch {
	// The group is being deleted, but the local replica belongs to an unrelated group with the same ID. Keep the
	// replica, and let the deletion proceed.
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

// dropUnused deletes a replica that a failed group creation has left behind, unless the replica has data.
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

// dropDeleted erases the local replica of a deleted group. If an operator has decommissioned this process, it only
// stops the replica; kept.go explains why.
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

// reportDropped records in the cluster's directory that this process no longer runs the deleted group g, if the
// deletion is waiting for that confirmation.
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

// returnPermit restores this process's one-time permission to bootstrap a group, after the replica has failed to start.
func (r *replicas) returnPermit(id raft.GroupID, permit []directory.Founder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if permit != nil {
		r.permits[id] = permit
	}
}

// milestone is an event in a group's lifecycle that a replica must record in the cluster's directory.
type milestone int

const (
	noMilestone milestone = iota
	// founding means that a new group has committed its first entry.
	founding
	// claiming means that a group on disk is missing from the cluster's directory. The replica registers the group, and
	// reports again once it serves requests.
	claiming
	// restoring means that a group created from a backup has finished loading it.
	restoring
	// ending means that a group under deletion has committed its shutdown entry.
	ending
)

// reporter is a goroutine that waits for an event, such as the end of a group's bootstrap, and records it in the
// cluster's directory.
type reporter struct {
	milestone milestone
	replica   *node.Node
	cancel    context.CancelFunc
}

// setReporter ensures that a goroutine waits for event e on replica n, and records it in the cluster's directory. It
// cancels any other such goroutine of the group.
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

// reportFounded waits until a new group has committed an entry, and marks it Ready in the cluster's directory. It skips
// the wait if the replica has application data: the group then looks new only because the directory was rolled back.
func (c *Cluster) reportFounded(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if used, _ := c.hasData(n); !used {
		if st := c.recordOf(id); st.Staged() {
			c.awaitVersion(ctx, n)
		}
		if _, err := n.Read(ctx); err != nil {
			return err
		}
		// Give the leader one election timeout to report the new group as Ready. A follower's report is only a
		// fallback.
		if n.Status().Role != node.Leader && !sleep(ctx, c.timeout) {
			return ctx.Err()
		}
	}
	return c.propose(ctx, directory.Command{Ready: id})
}

// awaitVersion waits, with a timeout, until n's group is upgraded to this program's application version. Until then,
// the group would refuse to restore a backup of that version.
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
	peers := slices.DeleteFunc(roster{c}.Peers(), c.avoids)
	c.dir.read(func(s *directory.State) {
		for _, p := range peers {
			now[p.ID] = p.Addr
			moved = moved || (before[p.ID] != p.Addr && s.Load(p.ID) > 0)
		}
	})
	if moved {
		for n := range c.host.Groups() {
			locate(n, peers)
		}
	}
	return now
}

// locate gives a replica the current address of each member whose address in the Raft configuration is outdated.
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
