package cluster

import (
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// replicaRecord holds what the local copy says about this process's replica of a Raft group.
type replicaRecord struct {
	directory.Group      // zero if there is no record
	dead, givenUp   bool // see directory.State.Dead and GivenUp
	// otherLife is true if the record describes an adopted group, and the local replica has the same group ID but
	// another life ID.
	otherLife bool
	// claimable is true if this process should report the group to the directory group. Either the directory group has
	// not seen the group work yet, or it has no record of the group and the name is free.
	claimable bool
	// kept is true if this process has kept the replica after a deletion, which the local copy may no longer show.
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

// hasData reports whether a replica stores a command or a snapshot. If so, its group was once Ready, whatever the
// directory group says.
func (c *Cluster) hasData(n *node.Node) (bool, error) {
	return bridge.InsideOf[*node.Node, node.ApplyOption, node.ReadOption](c.host).HasData(n)
}
