package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// views is one group as each of its replicas sees it.
type views map[raft.PeerID]*Group

// split reports whether the replicas form more than one group. Either it was founded twice, or it
// was recovered and the majority that was taken for lost has returned. Terms and indexes don't say
// which side has the right data.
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

// viable reports whether a replica leads, or a majority shares its configuration. Leftovers never
// are such a majority, because the change that replaced their configuration has reached one.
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

// RecoveryOf names the last recovery of a configuration. The replicas that were given up in it have
// another name, however long their logs are.
func RecoveryOf(c *raft.Configuration) string {
	return fmt.Sprintf("%d-%d", c.Recovery.Term, c.Recovery.Index)
}

const noRecovery = "0-0"

// ErrOtherSide is why only an operator deletes or overwrites a replica.
var ErrOtherSide = errors.New("a replica from the other side of a recovery, which may have " +
	"acknowledged writes that the group lacks; see docs/RUNBOOK.md. To give those up, stop that " +
	"process and empty its directory, or call Host.Remove there")

var errOtherTarget = fmt.Errorf("the target keeps %w", ErrOtherSide)

// Recovered reports whether the group has gone on without a majority at some time.
func (g *Group) Recovered() bool { return g.Recovery != "" && g.Recovery != noRecovery }

// otherSide reports whether a replica, which may be nil, has data, and does not say that it shares
// the last recovery of the group.
func (g *Group) otherSide(replica *Group) bool {
	return replica != nil && !replica.Empty && g.Recovery != "" && replica.Recovery != g.Recovery &&
		(g.Recovered() || replica.Recovered())
}

// Recovery returns the parameter that has the replica on a process check its side before it is
// deleted. It is empty if the process does not know the parameter, or has reported no data.
func (c Cluster) Recovery(g *Group, on raft.PeerID) string {
	if view := c[on].view(g.ID); view != nil && view.Recovery != "" && !view.Empty {
		return g.Recovery
	}
	return ""
}
