package cluster

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A copy of a cluster has the original's addresses in its list of processes. Every process is a member of the directory group,
// so that group's member decides which addresses may be the original's; see internal/core/roster/copies.go.

var errAvoided = errors.New("the stored address is not dialed, because this process is new or has moved, and may " +
	"belong to a copy of the cluster: if that lasts, start the other process with seeds that lead here")

// startedMember is this process's member of the directory group.
type startedMember struct {
	*node.Node
	// avoided lists the addresses that the member avoided when it started.
	avoided []raft.Peer
}

// avoids reports whether a process's address in the cluster's directory may lead to the original of this cluster.
func (c *Cluster) avoids(p raft.Peer) bool {
	p = raft.Peer{ID: p.ID, Addr: p.Addr}
	m := c.dirMember.Load()
	if m == nil {
		var own directory.Process
		c.dir.read(func(s *directory.State) { own, _ = s.Process(c.hostOpts.ID) })
		return own.Addr != c.hostOpts.Transport.Addr()
	}
	s := handle.Open(m.Node).View()
	_, isListed := s.Configuration.Peer(c.hostOpts.ID)
	stored, _ := s.Configuration.Peer(p.ID)
	switch {
	case !isListed && !s.Removed:
		// This process is new, and may have applied entries that its member's status does not show yet.
		return true
	case slices.Contains(m.avoided, p) && stored.Addr != p.Addr:
		// The directory group has stored a process's new address before that process has registered it.
		return true
	}
	return slices.Contains(s.Avoided, p)
}
