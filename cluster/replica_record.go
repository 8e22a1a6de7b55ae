package cluster

import (
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// replicaRecord describes this process's replica of a Raft group, according to the locally cached directory state.
type replicaRecord struct {
	// Group is the directory group's record of the group, or zero if it has none.
	directory.Group
	// dead is true if the group was deleted. givenUp is true if its bootstrap was abandoned.
	dead, givenUp bool
	// otherLife is true if the local replica belongs to a different group than the one that the cluster has adopted
	// under this group ID. The two were bootstrapped separately, so their random life IDs differ.
	otherLife bool
	// claimable is true if this process should register the group with the directory group. That is the case if the
	// group is unknown there and its name is free, or if it is recorded but not yet confirmed to serve requests.
	claimable bool
	// kept is true if the group was deleted, but this process has left the replica on disk for an operator. It stays
	// true even if the directory group loses its record of the deletion.
	kept bool
}

// deleted reports whether the replica belongs to a deleted group, and must not run.
func (s *replicaRecord) deleted() bool {
	return s.kept || !s.otherLife && (s.dead || s.Counted())
}

func (c *Cluster) recordOf(id raft.GroupID) (st replicaRecord) {
	st.kept = c.isKept(id)
	var life uint64
	c.dir.read(func(s *directory.State) {
		st.Group, _ = s.GroupByID(id)
		st.dead, st.givenUp, life = s.Dead(id), s.GivenUp(id), s.Life(id)
		name, unknown := s.Claimable(id)
		holder, taken := s.Group(name)
		st.claimable = st.Phase == directory.Found ||
			unknown && (!taken || holder.Phase == directory.Found)
	})
	if life != 0 {
		own, _ := notice.Unwrap(c.host).Trace(id)
		st.otherLife = own != 0 && own != life
	}
	return st
}

// hasData reports whether a replica stores a command or a snapshot. Only fully created groups get requests, so data
// proves that the group's creation was completed, even if the directory group says otherwise.
func (c *Cluster) hasData(n *node.Node) (bool, error) {
	return bridge.InsideOf[*node.Node, node.ApplyOption, node.ReadOption](c.host).HasData(n)
}
