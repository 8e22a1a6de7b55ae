package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// views maps each process to its replica's report on one group.
type views map[raft.PeerID]*Group

// split reports whether the replicas form more than one group (split brain). Either the group was bootstrapped twice,
// or a minority was forced to continue alone and the lost majority has come back. Terms and indexes don't show which
// side has the right data.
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

// viable reports whether the replica on process id could be part of a working group: it is the leader, or a majority of
// the voters in its configuration report that same configuration. A removed replica with an outdated configuration
// never has such a majority, because most of those voters have stored the newer configuration.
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

// ErrOtherSide describes a replica that was excluded when its group was forced to recover from a lost quorum. It may
// have writes that the group lacks, so only an operator may delete or overwrite it.
var ErrOtherSide = errors.New("a replica from the other side of a recovery, which may have " +
	"acknowledged writes that the group lacks; see docs/RUNBOOK.md. To discard those writes, stop that " +
	"process and empty its directory, or call Host.Remove there")

var errOtherTarget = fmt.Errorf("the target keeps %w", ErrOtherSide)

// Recovered reports whether the group has ever had a forced recovery.
func (g *Group) Recovered() bool { return g.Recovery != "" && g.Recovery != noRecovery }

// otherSide reports whether a forced recovery has separated the given replica from g: the replica has data, but the two
// disagree on the group's last forced recovery. It returns false for a nil replica.
func (g *Group) otherSide(replica *Group) bool {
	return replica != nil && !replica.Empty && g.Recovery != "" && replica.Recovery != g.Recovery &&
		(g.Recovered() || replica.Recovered())
}

// Recovery returns the ID of g's last forced recovery, to be sent with a request to delete g's replica on the given
// process. The process refuses if its replica has a different ID, because the replica may then have writes that the
// group lacks. The result is empty if the process does not support this check, or its replica has no data.
func (c Cluster) Recovery(g *Group, on raft.PeerID) string {
	if view := c[on].view(g.ID); view != nil && view.Recovery != "" && !view.Empty {
		return g.Recovery
	}
	return ""
}
