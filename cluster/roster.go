package cluster

import (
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
