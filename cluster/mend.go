package cluster

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/mender"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// startMender lets the directory's leader move this process's replicas, and has this process mend
// the cluster whenever it is that leader.
func (c *Cluster) startMender() error {
	c.mender = mender.New(mender.Options{
		Read: c.dir.read, Propose: c.propose, Endpoint: c.rpc, Logger: c.log,
		ElectionTimeout: c.timeout, DeadAfter: c.opts.DeadAfter, Voters: c.opts.Replicas,
	})
	mender.Serve(c.rpc, c.host, admin.Replicas{Start: c.startReplica, Zone: c.opts.Zone},
		c.allowMender, c.unfitness)
	c.whileLeading(func(ctx context.Context, _ *node.Node) { c.mender.Run(ctx) })
	return nil
}

// allowMender admits every process of the directory: this one may not know yet which of them leads.
func (c *Cluster) allowMender(from raft.PeerID) error {
	known := false
	if c.dir.read(func(s *directory.State) { _, known = s.Process(from) }); !known {
		return fmt.Errorf("%w: %s is no process of the cluster", raft.ErrNotAllowed, from)
	}
	return nil
}

// unfitness returns why this process can't be given replicas: it stops, or learns of no changes.
func (c *Cluster) unfitness() error {
	n := c.pilot.Node()
	if n == nil || c.life.Err() != nil {
		return raft.ErrStopped
	}
	return n.Err()
}
