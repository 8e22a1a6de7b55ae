package cluster

import (
	"context"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/operate/repair"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// startMender lets the directory's leader move this process's replicas, and has this process mend
// the cluster whenever it is that leader.
func (c *Cluster) startMender() error {
	c.mender = repair.New(repair.Options{
		Read: c.dir.read, Propose: c.propose, Endpoint: c.rpc, Logger: c.log,
		Host: c.host, Member: c.pilot.Node, Start: c.run,
		ElectionTimeout: c.timeout, DeadAfter: c.opts.DeadAfter, Voters: c.opts.Replicas,
	})
	c.mender.Serve(admin.Replicas{Start: c.startReplica, Zone: c.opts.Zone},
		c.allowProcess, c.unfitness)
	bridge.SetDrained(c.pilot, c.drained)
	c.whileLeading(func(ctx context.Context, _ *node.Node) { c.mender.Run(ctx) })
	return nil
}

// Ready implements [oversee.Cluster].
func (c operated) Ready(ctx context.Context) error {
	if c.life.Err() != nil {
		return raft.ErrStopped
	}
	return c.mender.Ready(ctx)
}

func (c *Cluster) drained(id raft.PeerID) (drained bool) {
	c.dir.read(func(s *directory.State) {
		p, known := s.Process(id)
		drained = known && p.State != notice.Active
	})
	return drained
}

// unfitness returns why this process can't be given replicas: it stops, or learns of no changes.
func (c *Cluster) unfitness() error {
	n := c.pilot.Node()
	if n == nil || c.life.Err() != nil {
		return raft.ErrStopped
	}
	return n.Err()
}
