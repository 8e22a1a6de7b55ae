package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// detourService forwards a call to a process that the caller can't reach directly.
const detourService = "detour"

// serveDetour forwards a call once, and returns its outcome unchanged.
func (c *Cluster) serveDetour(ctx context.Context, _ raft.PeerID, body []byte) ([]byte, error) {
	id, encoded, err := decodeDetour(body)
	var call groupCall
	var to raft.Peer
	if err == nil {
		call, err = decodeCall(encoded)
	}
	if err == nil {
		to, err = c.reach(id, raft.Peer{})
	}
	if err == nil {
		// Ping first, because a dead process is more likely than a broken link. A command sent to it would fail with an
		// unknown outcome, instead of waiting for the next leader.
		err = c.ping(ctx, to)
	}
	if err != nil {
		return nil, fmt.Errorf("through process %s: %w: %v", c.hostOpts.ID, rpc.ErrNotServed, err)
	}
	return c.rpc.Call(ctx, to, call.service(), encoded)
}

// ping returns nil if a process answers now. It sends an empty call. Every release rejects such a call, and the
// rejection counts as an answer.
func (c *Cluster) ping(ctx context.Context, to raft.Peer) error {
	_, err := c.rpc.Call(ctx, to, groupService, nil)
	if errors.Is(err, rpc.ErrNotServed) || errors.Is(err, rpc.ErrNoAnswer) {
		return err
	}
	return nil
}

// answersThrough reports whether process id can be reached through process via. It queries a group that no Host has,
// and expects the rejection.
func (c *Cluster) answersThrough(ctx context.Context, id, via raft.PeerID) bool {
	helper, err := c.reach(via, raft.Peer{})
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
		defer cancel()
		_, err = c.send(ctx, hop{id, via}, helper, &groupCall{op: opQuery, group: directory.GroupID})
	}
	return errors.Is(err, raft.ErrNotLeader)
}

// anyOther returns a random process, or "" if the choice falls on this process.
func (c *Cluster) anyOther() (id raft.PeerID) {
	c.dir.read(func(s *directory.State) {
		if all := s.Processes(); len(all) > 0 {
			id = all[rand.IntN(len(all))].ID
		}
	})
	if id == c.hostOpts.ID {
		return ""
	}
	return id
}
