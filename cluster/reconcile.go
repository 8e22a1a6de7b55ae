package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// reconcile bootstraps, ends or deletes the local replica of a group, as the local copy requires. That is safe even if
// the copy is stale: a deletion is final, and a bootstrap needs a permit (see replicas.permits).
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
	// An initial voter without a permit has restarted. It takes part with an empty replica, which can't bootstrap the
	// group by itself. It waits for a current copy first, because a stale copy may only be replaying the Founding
	// phase.
	founder := g.Phase == directory.Founding && g.Lists(c.hostOpts.ID) && (current || permit != nil)
	n, runs := c.host.Group(id)
	_, stored := c.replicas.unstarted.Load(id)
	var err error
	if !runs && (stored || founder || permit != nil) {
		o := node.Options{Group: id, Peers: peersOf(g.Founders), Bootstrap: node.BootstrapNever}
		if permit != nil {
			// Start the replica even if the other initial voters have finished the bootstrap, because their
			// configuration lists it as a voter.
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
	case g.Counted(): // the local replica has another life ID, so it is not the deleted group's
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

// dropDeleted deletes the replica of a deleted group, or only stops the replica if it must be kept.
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

// reportDropped tells the directory group that this process runs no replica, if a deletion is waiting for that.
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
	founding              // the group has committed an entry
	claiming              // a group that the directory group lacks exists; a second report says that it works
	restoring             // the group has restored its backup
	ending                // the group has committed its last entry
)

// reporter is a goroutine that waits for a replica to reach a milestone, and reports it to the directory group.
type reporter struct {
	milestone milestone
	replica   *node.Node
	cancel    context.CancelFunc
}

// setReporter gives a replica the reporter for a milestone, and cancels any other.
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

// reportFounded tells the directory group that a new group has committed an entry. If the replica already has data, the
// directory group must have been rolled back, and the report is sent at once.
func (c *Cluster) reportFounded(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if used, _ := c.hasData(n); !used {
		if st := c.recordOf(id); st.Staged() {
			c.awaitVersion(ctx, n)
		}
		if _, err := n.Read(ctx); err != nil {
			return err
		}
		// Followers report later. The leader's report is enough, unless it can't reach the directory group.
		if n.Status().Role != node.Leader && !sleep(ctx, c.timeout) {
			return ctx.Err()
		}
	}
	return c.propose(ctx, directory.Command{Ready: id})
}

// awaitVersion waits briefly until the configuration of a group that is staged for a restore has the program's version.
// Until then the group would reject backups of that version.
func (c *Cluster) awaitVersion(ctx context.Context, n *node.Node) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
	defer cancel()
	for n.Status().Configuration.Version < c.version && sleep(ctx, c.timeout/retriesPerTimeout) {
	}
}

// locateAll passes the addresses of the processes to all local replicas, if any address differs from the one in the map
// before. It returns the current addresses.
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
