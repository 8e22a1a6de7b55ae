package balance

import (
	"errors"
	"fmt"
	"maps"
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
			if own.Life != 0 && other.Life != 0 && own.Life != other.Life && !own.yields(other) && !other.yields(own) {
				return true
			}
			if _, known := other.Member(id); !known && v.viable(id) && v.viable(otherID) {
				return true
			}
		}
	}
	return false
}

// yields reports whether the replica g would give up its life ID for that of the replica other, as the Raft core does. A
// first leader that fails before its ID is committed keeps that ID until it hears from its successor. If it is replaced
// meanwhile, it never does. Such a replica has no command, so it is a leftover like any other.
func (g *Group) yields(other *Group) bool { return g.Tentative && g.Origin == other.Origin }

// hasReplaced reports whether a replica keeps a life ID that g has replaced.
func (g *group) hasReplaced(life uint64) bool {
	return life != g.Life && slices.ContainsFunc(g.holders, func(id raft.PeerID) bool {
		return g.views[id].Life == life && g.views[id].yields(&g.Group)
	})
}

// LifeOn returns the life ID that g's replica on the given process must have, as a precondition for deleting it.
func (c Cluster) LifeOn(g *Group, on raft.PeerID) uint64 {
	if view := c[on].view(g.ID); view != nil && view.yields(g) {
		return view.Life
	}
	return g.Life
}

// LifeToPurge is [Cluster.LifeOn] for the deleted group with the given name and life ID.
func (c Cluster) LifeToPurge(id raft.GroupID, life uint64, on raft.PeerID) uint64 {
	for _, p := range slices.Sorted(maps.Keys(c)) {
		if view := c[p].view(id); view != nil && view.Life == life {
			return c.LifeOn(view, on)
		}
	}
	return life
}

// viable reports whether the replica on process id could be part of a working group: it leads, or a majority of its
// voters report the same configuration. This excludes removed replicas, whose former peers have a newer configuration.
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
	return own.Leader == id || (own.Index > 0 && !own.Changing && len(agreeing) > len(voters)/2)
}

// RecoveryOf identifies the last time that the group was forced to recover from a lost quorum. Replicas that were
// excluded then return a different value, however long their logs are.
func RecoveryOf(c *raft.Configuration) string {
	return fmt.Sprintf("%d-%d", c.Recovery.Term, c.Recovery.Index)
}

const noRecovery = "0-0"

// ErrOtherSide describes a replica that was excluded when its group was forced to recover from a lost quorum. It may
// have writes that the group lacks, so only an operator may delete or overwrite it.
var ErrOtherSide = errors.New("a replica from the other side of a recovery, which may have " +
	"acknowledged writes that the group lacks; see docs/RUNBOOK.md#a-lost-majority-has-started-again. " +
	"To discard those writes, stop that process and empty its directory, or call Host.Remove there")

var errOtherTarget = fmt.Errorf("the target keeps %w", ErrOtherSide)

// Recovered reports whether the group was ever forced to recover from a lost quorum.
func (g *Group) Recovered() bool { return g.Recovery != "" && g.Recovery != noRecovery }

// otherSide reports whether the replica's data may have diverged from g, because only one of them took part in a forced
// recovery from quorum loss. The replica may be nil.
func (g *Group) otherSide(replica *Group) bool {
	return replica != nil && !replica.Empty && g.Recovery != "" && replica.Recovery != g.Recovery &&
		(g.Recovered() || replica.Recovered())
}

// Recovery identifies g's last forced recovery from quorum loss, as a precondition for deleting g's replica on the
// given process. A replica with a different value is kept, because it may have writes that g lacks. The result is "" if
// the replica is empty or can't check the value.
func (c Cluster) Recovery(g *Group, on raft.PeerID) string {
	if view := c[on].view(g.ID); view != nil && view.Recovery != "" && !view.Empty {
		return g.Recovery
	}
	return ""
}
