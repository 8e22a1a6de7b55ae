package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// views is one group as each of its replicas sees it.
type views map[raft.PeerID]*Group

// split reports whether the replicas form more than one group. Either the group was bootstrapped twice, or the majority
// returned after a forced recovery. Terms and indexes don't show which side has the right data.
func (v views) split() bool {
	for id, own := range v {
		for otherID, other := range v {
			if own.Life != 0 && other.Life != 0 && own.Life != other.Life {
				return true
			}
			if _, known := other.Member(id); !known && v.viable(id) && v.viable(otherID) {
				return true
			}
		}
	}
	return false
}

// viable reports whether a replica leads, or a majority of its voters has the same configuration. Removed replicas
// never form such a majority, because a majority of their voters has stored the change that removed them.
func (v views) viable(id raft.PeerID) bool {
	own := v[id]
	if !own.Has(id) {
		return false
	}
	voters := own.Voters()
	agreeing := filter(voters, func(m Member) bool {
		other := v[m.ID]
		return other != nil && other.Index == own.Index && slices.Equal(other.Members, own.Members)
	})
	return own.Leader == id || own.Index > 0 && !own.Changing && len(agreeing) > len(voters)/2
}

// RecoveryOf returns an identifier of the configuration's last forced recovery. Replicas that the recovery excluded
// have a different identifier, however long their logs are.
func RecoveryOf(c *raft.Configuration) string {
	return fmt.Sprintf("%d-%d", c.Recovery.Term, c.Recovery.Index)
}

const noRecovery = "0-0"

// ErrOtherSide describes a replica that a forced recovery has separated from its group. Only an operator may delete or
// overwrite it.
var ErrOtherSide = errors.New("a replica from the other side of a recovery, which may have " +
	"acknowledged writes that the group lacks; see docs/RUNBOOK.md. To discard those writes, stop that " +
	"process and empty its directory, or call Host.Remove there")

var errOtherTarget = fmt.Errorf("the target keeps %w", ErrOtherSide)

// Recovered reports whether the group has ever had a forced recovery.
func (g *Group) Recovered() bool { return g.Recovery != "" && g.Recovery != noRecovery }

// otherSide reports whether replica has data, but does not report the same last forced recovery as g. replica may be
// nil.
func (g *Group) otherSide(replica *Group) bool {
	return replica != nil && !replica.Empty && g.Recovery != "" && replica.Recovery != g.Recovery &&
		(g.Recovered() || replica.Recovered())
}

// Recovery returns the "recovery" parameter for a request to delete the replica on a process. The parameter makes the
// process keep a replica that a forced recovery has separated from the group. The result is empty if the process does
// not support the parameter, or has reported no data.
func (c Cluster) Recovery(g *Group, on raft.PeerID) string {
	if view := c[on].view(g.ID); view != nil && view.Recovery != "" && !view.Empty {
		return g.Recovery
	}
	return ""
}
