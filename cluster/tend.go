package cluster

import (
	"context"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// tend founds or deletes this process's replica of a group, if the copy of the directory says so.
// The copy may be stale: a deletion is final, and a founding needs a ticket.
func (c *Cluster) tend(id raft.GroupID) error {
	ticket, current := c.replicas.takeTicket(id), c.dir.current.Load()
	st := c.standingOf(id)
	g := st.Group
	if g.Phase != directory.Founding {
		c.replicas.dismissHerald(id)
	}
	switch {
	case st.deleted():
		return c.dropDeleted(id, g)
	case st.givenUp:
		ticket = nil
	case st.namesake:
		c.log.Warn("cluster: this process stores another group than the one that the cluster has "+
			"adopted under that id. It is kept, and not served; check the seeds", "group", string(id))
	}
	// A founder without a ticket has restarted. It takes part with an empty replica, which can found
	// nothing by itself, unless the copy is only replaying that phase.
	founder := g.Phase == directory.Founding && g.Lists(c.hostOpts.ID) && (current || ticket != nil)
	n, runs := c.host.Group(id)
	if _, stored := c.replicas.unstarted.Load(id); !runs && (stored || founder || ticket != nil) {
		o := node.Options{Group: id, Peers: peersOf(g.Founders), Bootstrap: node.BootstrapNever}
		if ticket != nil {
			// The other founders may have been quicker. They still count on this one.
			if o.Peers = peersOf(ticket); founder {
				o.Bootstrap = node.BootstrapIfEmpty
			}
		}
		var err error
		if n, err = c.runReplica(o); err != nil {
			return err
		}
	}
	c.replicas.unstarted.Delete(id)
	switch {
	case g.Phase == directory.Deleting: // only a namesake is here
		return c.reportDropped(id, g)
	case n != nil && st.givenUp:
		return c.dropUnused(id, n)
	case n != nil && g.Phase == directory.Founding:
		c.appointHerald(id, n)
	}
	return nil
}

// dropUnused deletes the replica of a founding that was given up, unless it has data.
func (c *Cluster) dropUnused(id raft.GroupID, n *node.Node) error {
	used, err := c.hasData(n)
	if err != nil {
		return err
	}
	if !used {
		return c.host.Remove(c.life, id)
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
	if err := c.host.Remove(c.life, id); err != nil {
		return err
	}
	c.replicas.unstarted.Delete(id)
	return c.reportDropped(id, g)
}

// reportDropped tells the directory, if that waits for it, that this process has no replica.
func (c *Cluster) reportDropped(id raft.GroupID, g directory.Group) error {
	if !g.Lists(c.hostOpts.ID) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.life, attemptTimeouts*c.timeout)
	defer cancel()
	return c.propose(ctx, directory.Command{Dropped: &directory.Replica{ID: id, On: c.hostOpts.ID}})
}

func (r *replicas) takeTicket(id raft.GroupID) []directory.Founder {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer delete(r.tickets, id)
	return r.tickets[id]
}

// appointHerald has the directory told when a founder leads its group, and has committed an entry.
// A replica with data tells it at once: that directory has gone back in time.
func (c *Cluster) appointHerald(id raft.GroupID, n *node.Node) {
	r := &c.replicas
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.heralds[id] != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.life)
	r.heralds[id] = cancel
	c.spawn(func() {
		ready := directory.Command{Ready: id}
		if used, _ := c.hasData(n); used && c.propose(ctx, ready) == nil {
			return
		}
		for e := range n.Events(ctx) {
			if e.Status.Role != node.Leader {
				continue
			}
			if _, err := n.Read(ctx); err == nil && c.propose(ctx, ready) == nil {
				return
			}
		}
	})
}

func (r *replicas) dismissHerald(id raft.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cancel := r.heralds[id]; cancel != nil {
		cancel()
		delete(r.heralds, id)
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
