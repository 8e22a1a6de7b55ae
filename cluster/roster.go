package cluster

import (
	"github.com/jraft-go/jraft/internal/handle"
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

// Check implements [rpc.Roster].
func (c roster) Check(p raft.Peer) error {
	if c.avoids(p) {
		return errAvoided
	}
	return nil
}

// Life implements [rpc.Roster].
func (c roster) Life() uint64 {
	if m := c.dirMember.Load(); m != nil {
		return handle.Open(m.Node).View().Configuration.Life
	}
	return 0
}

// Find implements [rpc.Roster].
func (c roster) Find(id raft.PeerID) (raft.Peer, error) { return c.reach(id, raft.Peer{}) }
