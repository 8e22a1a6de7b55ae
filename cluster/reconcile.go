package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// reconcile founds, ends or deletes this process's replica of a group, if the copy of the directory
// says so. The copy may be stale: a deletion is final, and a founding needs a permit.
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
	// A founder without a permit has restarted. It takes part with an empty replica, which can found
	// nothing by itself, unless the copy is only replaying that phase.
	founder := g.Phase == directory.Founding && g.Lists(c.hostOpts.ID) && (current || permit != nil)
	n, runs := c.host.Group(id)
	_, stored := c.replicas.unstarted.Load(id)
	var err error
	if !runs && (stored || founder || permit != nil) {
		o := node.Options{Group: id, Peers: peersOf(g.Founders), Bootstrap: node.BootstrapNever}
		if permit != nil {
			// The other founders may have been quicker. They still count on this one.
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
	case g.Counted(): // the replica here is of another life
		return c.reportDropped(id, g)
	case n != nil && st.givenUp:
		return c.dropUnused(id, n)
	}
	return nil
}

// remove deletes a replica. If its state machine hangs, that goes on in the background.
func (c *Cluster) remove(id raft.GroupID) error {
	ctx, cancel := context.WithTimeout(c.life, c.timeout)
	defer cancel()
	err := c.host.Remove(ctx, id)
	if errors.Is(err, context.DeadlineExceeded) {
		return node.ErrGroupInUse
	}
	return err
}

// dropUnused deletes the replica of a founding that was given up, unless it has data.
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

// dropDeleted deletes the replica of a deleted group.
func (c *Cluster) dropDeleted(id raft.GroupID, g directory.Group) error {
	if err := c.remove(id); err != nil {
		return err
	}
	c.replicas.unstarted.Delete(id)
	return c.reportDropped(id, g)
}

// reportDropped tells the directory, if that waits for it, that this process has no replica.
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

// returnPermit keeps a permit for the next attempt to start the replica.
func (r *replicas) returnPermit(id raft.GroupID, permit []directory.Founder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if permit != nil {
		r.permits[id] = permit
	}
}

// milestone is what the directory waits to hear from a group.
type milestone int

const (
	noMilestone milestone = iota
	founding              // it has committed an entry
	claiming              // it exists, and then that it works
	restoring             // it has its backup
	ending                // it has committed its last entry
)

// reporter is a goroutine that waits for a group, and tells the directory.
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

// reportFounded tells the directory when a group has committed an entry. A replica with data does
// so at once: that directory has gone back in time.
func (c *Cluster) reportFounded(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if used, _ := c.hasData(n); !used {
		if st := c.recordOf(id); st.Staged() {
			c.awaitVersion(ctx, n)
		}
		if _, err := n.Read(ctx); err != nil {
			return err
		}
		// One report is enough, unless the group's leader can't reach the directory.
		if n.Status().Role != node.Leader && !sleep(ctx, c.timeout) {
			return ctx.Err()
		}
	}
	return c.propose(ctx, directory.Command{Ready: id})
}

// awaitVersion gives a staged group a moment to rise to the program's version. Until then it would
// refuse every backup that has one.
func (c *Cluster) awaitVersion(ctx context.Context, n *node.Node) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
	defer cancel()
	for n.Status().Configuration.Version < c.version && sleep(ctx, c.timeout/retriesPerTimeout) {
	}
}

// locateAll tells the replicas where their peers are, if a process has another address than before.
// It returns the addresses.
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

// locate has a replica try the addresses that differ from those in its configuration.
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
