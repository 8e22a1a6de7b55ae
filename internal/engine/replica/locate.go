package replica

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Locate implements node.Node.Locate.
func (r *Replica) Locate(hints []raft.Peer) (moved []raft.Peer) {
	hints = slices.Clone(hints[:min(len(hints), raft.MaxMembers)])
	r.inbox.note(func(w *work) { w.Hints = &hints })
	return slices.Clone(r.View().Relocated)
}
