package cluster

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// appliedService names an RPC that blocks until the receiver has applied the cluster's directory up to a given log
// index.
const appliedService = "applied"

// endGroup shuts down a group that is being deleted. It commits a final command in the group's log, and then updates
// the cluster's directory. Committing reaches a majority of the current voters, even if the directory lists outdated
// replicas.
func (c *Cluster) endGroup(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if _, err := n.Apply(ctx, []byte(bridge.End)); err != nil {
		return err
	}
	if !hasEnded(n) {
		// A wrapper around the state machine has swallowed the shutdown command. Cluster.collect will complete the
		// deletion instead.
		return nil
	}
	return c.reportEnded(ctx, id)
}

func hasEnded(n *node.Node) bool {
	m := bridge.MachineOf(n.StateMachine())
	return m != nil && m.Ended()
}

func (c *Cluster) reportEnded(ctx context.Context, id raft.GroupID) error {
	return c.propose(ctx, directory.Command{Ended: []raft.GroupID{id}})
}

// collect completes stuck deletions of groups, and frees their names for reuse. It runs on the leader of the directory
// group; see [directory.Collector].
func (c *Cluster) collect(ctx context.Context, _ *node.Node) {
	// Keep a deleted group's name reserved until all cached lookups of it have expired. The extra election timeout
	// allows for clock drift.
	collector := directory.Collector{
		Patience: attemptTimeouts * c.timeout, Expiry: (trustTimeouts + 1) * c.timeout,
	}
	for begun := time.Now(); ctx.Err() == nil; {
		changed := c.dir.changed()
		var waits, due bool
		c.dir.read(func(s *directory.State) { waits, due = collector.Observe(s, time.Since(begun)) })
		if due {
			poll := c.poll(ctx)
			poll.Partial = c.dir.forgotWithin(collector.Expiry)
			var commands []directory.Command
			c.dir.read(func(s *directory.State) {
				commands = collector.Decide(s, time.Since(begun), poll)
			})
			for _, cmd := range commands {
				_ = c.propose(ctx, cmd) // the next iteration retries a failed command
			}
		}
		if waits {
			sleep(ctx, c.timeout/retriesPerTimeout)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// poll asks every process whether its copy of the cluster's directory has caught up with the local copy.
func (c *Cluster) poll(ctx context.Context) (poll directory.Poll) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var processes []directory.Process
	c.dir.read(func(s *directory.State) { poll.Index, processes = s.Index, s.Processes() })
	request, errs := binary.AppendUvarint(nil, uint64(poll.Index)), make([]error, len(processes))
	var calls sync.WaitGroup
	for i, p := range processes {
		calls.Go(func() { _, errs[i] = c.rpc.Call(ctx, p.Peer(), appliedService, request) })
	}
	calls.Wait()
	silent := c.repairLoop.Status().Silent
	for i, p := range processes {
		if errs[i] != nil {
			poll.Behind = append(poll.Behind, p.ID)
		}
		// An unreachable process counts as lost only if an operator has taken it out of service for good. Otherwise it
		// may still be serving behind a network partition.
		if p.State == notice.Retired && slices.Contains(silent, p.ID) {
			poll.Lost = append(poll.Lost, p.ID)
		}
	}
	return poll
}

func (c *Cluster) serveApplied(ctx context.Context, _ raft.PeerID, body []byte) ([]byte, error) {
	r := rpc.Fields{Rest: body}
	index := raft.Index(r.Number())
	if err := r.Err(); err != nil {
		return nil, err
	}
	return nil, c.await(ctx, func(s *directory.State) bool { return s.Index >= index })
}
