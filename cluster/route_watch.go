package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A watch is almost always in progress, so it is interrupted whenever the serving process crashes. The caller must know
// whether the watch's query may have caused the crash. So a remote watch alternates between two requests: one runs the
// query, and the next only waits for a change.

// stepsPerTimeout limits how often a remote watch reruns its query in one election timeout.
const stepsPerTimeout = 100

// sendSteps is like [Cluster.send], but repeats the two requests of a remote watch until the reply has changed.
func (c *Cluster) sendSteps(
	ctx context.Context, s *search, peer raft.Peer, call *groupCall,
) (groupAnswer, error) {
	for {
		answer, err := c.send(ctx, peer, call)
		if err != nil || !call.once || len(answer.reply) > 0 {
			return answer, err
		}
		wait := *call
		wait.await, wait.read.AtLeast, wait.body = true, answer.index+1, nil
		s.awaits, s.heldAt = true, time.Now()
		if _, err := c.send(ctx, peer, &wait); err != nil {
			return groupAnswer{}, err
		}
		s.awaits, s.heldAt = false, time.Now()
	}
}

// serveWatch serves one request of a remote watch. If the call has neither once nor await set, it blocks until the
// reply has changed.
func (c *Cluster) serveWatch(
	ctx context.Context, n *node.Node, machine bridge.Machine, call *groupCall,
) (groupAnswer, error) {
	if call.await {
		changed := machine.NextChange()
		sleep(ctx, c.timeout/stepsPerTimeout)
		return groupAnswer{}, c.awaitChange(ctx, n, changed, call)
	}
	for o := call.read; ; o = (bridge.Read{Mode: uint8(node.Stale)}) {
		changed := machine.NextChange()
		reply, index, err := c.read(ctx, n, machine, call, o)
		switch sum := sha256.Sum256(reply); {
		case err != nil || !bytes.Equal(sum[:], call.unless):
			return groupAnswer{reply: reply}, err
		case call.once:
			return groupAnswer{index: index}, nil
		}
		if err := c.awaitChange(ctx, n, changed, call); err != nil {
			return groupAnswer{}, err
		}
	}
}

// awaitChange returns nil when a watch should read again, or an error if it must move to another replica.
func (c *Cluster) awaitChange(
	ctx context.Context, n *node.Node, changed <-chan struct{}, call *groupCall,
) error {
	for !call.await || n.Status().Applied < call.read.AtLeast {
		select {
		case <-changed:
			return nil
		case <-n.Done():
			return call.refuse(raft.ErrStopped)
		case <-ctx.Done():
			return call.refuse(ctx.Err())
		case <-time.After(c.timeout):
			if _, err := c.replicaFor(call); err != nil {
				return err
			}
		}
	}
	return nil
}
