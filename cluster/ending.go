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

// appliedService names the RPC service that replies once this process's copy of the directory state has reached a given
// log index.
const appliedService = "applied"

// endGroup shuts down a group that is being deleted: it commits the final command, bridge.End, in the group's log, and
// then notifies the directory group. Using the log ensures that a majority of the group's current voters takes part,
// even if the directory group's list of replicas is out of date.
func (c *Cluster) endGroup(ctx context.Context, id raft.GroupID, n *node.Node) error {
	if _, err := n.Apply(ctx, []byte(bridge.End)); err != nil {
		return err
	}
	if !hasEnded(n) {
		// The shutdown entry was committed, but a wrapper around the state machine did not pass it on. The directory
		// group's leader completes the deletion instead; see Cluster.collect.
		return nil
	}
	return c.reportEnded(ctx, id)
}

func hasEnded(n *node.Node) bool {
	m := bridge.Find[bridge.Ending](n.StateMachine())
	return m != nil && m.Ended()
}

func (c *Cluster) reportEnded(ctx context.Context, id raft.GroupID) error {
	return c.propose(ctx, directory.Command{Ended: []raft.GroupID{id}})
}

// collect runs on the leader of the directory group. It completes deletions that are stuck, and frees the names of
// deleted groups for reuse; see [directory.Collector].
func (c *Cluster) collect(ctx context.Context, _ *node.Node) {
	// A process may resolve group names from its cache for trustTimeouts election timeouts. A deleted group's name
	// stays reserved for one election timeout more, to allow for clock drift.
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

// poll asks every process whether its copy of the directory state has reached the log index of this process's copy.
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
		// Treat a silent process as permanently lost only if an operator has retired it. Any other silent process may
		// still be serving requests behind a network partition.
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
