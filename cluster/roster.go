package cluster

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// roster implements [rpc.Roster] with the local copy of the cluster's process list.
type roster struct{ *Cluster }

// Peers implements [rpc.Roster].
func (c roster) Peers() (peers []raft.Peer) {
	c.dir.read(func(s *directory.State) {
		for _, p := range s.Processes() {
			peers = append(peers, p.Peer())
		}
	})
	return peers
}

// Find implements [rpc.Roster].
func (c roster) Find(id raft.PeerID) (raft.Peer, error) { return c.reach(id, raft.Peer{}) }

// detourService names the RPC service with which release 7 of this library forwards requests around a failed link. It
// carries only commands and queries for groups.
const detourService = "detour"

// LegacyForward implements [rpc.Roster].
func (roster) LegacyForward(to raft.PeerID, service string, body []byte) (string, []byte, bool) {
	switch service {
	case groupService, watchService:
	case rpc.PingService:
		// Release 7 of this library can't forward pings. Instead, query a group that never serves queries: the
		// immediate rejection shows that the process is alive.
		body = (&groupCall{op: opQuery, group: directory.GroupID}).encode()
	default:
		return "", nil, false
	}
	return detourService, encodeDetour(to, body), true
}

// serveDetour forwards a command or query to another process, on behalf of a sender that runs release 7 of this
// library.
func (c *Cluster) serveDetour(ctx context.Context, from raft.PeerID, body []byte) ([]byte, error) {
	to, encoded, err := decodeDetour(body)
	var call groupCall
	if err == nil {
		call, err = decodeCall(encoded)
	}
	if err != nil {
		return nil, fmt.Errorf("through process %s: %w: %v", c.hostOpts.ID, rpc.ErrNotServed, err)
	}
	return c.rpc.Forward(ctx, from, to, call.service(), encoded)
}
