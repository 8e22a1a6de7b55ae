package remote

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// HostedGroup combines the reports of all replicas of one group.
type HostedGroup struct {
	// replica summarizes the group. It is the most up-to-date replica's report, but with the state and problems of the
	// whole group.
	Replica

	// replicas has each replica's report, in the order of the addresses that raftctl queried.
	replicas []*Replica
	// own is the largest set of replicas that agree on the group's identity. The rest come from another group,
	// bootstrap or import, so their terms and indexes are not comparable.
	own []*Replica
	// Best is the most up-to-date replica, ignoring any that belong to another group.
	Best *Replica
}

func newHostedGroup(replicas []*Replica) *HostedGroup {
	g := &HostedGroup{replicas: replicas}
	for _, first := range replicas {
		set := []*Replica{first}
		for _, r := range replicas {
			if r != first && !slices.ContainsFunc(set, r.inOtherGroup) {
				set = append(set, r)
			}
		}
		if len(set) > len(g.own) {
			g.own = set
		}
	}
	g.Best = slices.MinFunc(g.own, knowsMore)
	g.Replica = *g.Best
	return g
}

// Identity distinguishes groups with the same name. It has a random ID chosen by the first leader (life), and a
// checksum of the initial peers (origin). Each is empty if unknown.
type Identity struct {
	Name         raft.GroupID
	Life, Origin string
}

// Differs reports whether a and b are known to be different groups.
func (a Identity) Differs(b Identity) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return a.Name != b.Name || differ(a.Life, b.Life) || differ(a.Origin, b.Origin)
}

func (r *Replica) identity() Identity {
	if r.Status != nil {
		return Identity{r.Group, r.Life, r.Status.Origin}
	}
	return Identity{Name: r.Group, Life: r.Life}
}

func (r *Replica) inOtherGroup(than *Replica) bool { return r.identity().Differs(than.identity()) }

func knowsMore(a, b *Replica) int { return clusterhealth.KnowsMore(&a.GroupRow, &b.GroupRow) }

// committed returns the highest index that the replica's answer shows to be committed.
func (r *Replica) committed() raft.Index {
	if r.Status != nil {
		return r.Status.Log.Committed
	}
	return r.Applied
}

// Of returns the member's own report, or nil if it has not answered or is still starting.
func (g *HostedGroup) Of(id raft.PeerID) *Replica {
	for _, r := range g.own {
		if r.host.ID == id && (r.Status == nil || !r.Status.Starting) {
			return r
		}
	}
	return nil
}

// split reports whether the replicas have split into independent groups: either the group was bootstrapped twice, or it
// has two leaders, and one is not in the other's configuration.
func (g *HostedGroup) split() bool {
	return len(g.own) < len(g.replicas) || len(g.competingLeaders()) > 0
}

// competingLeaders detects split brain. It reports each pair of leaders in which one is missing from the other's
// configuration. That happens if an operator forces a recovery while the majority is in fact still alive.
func (g *HostedGroup) competingLeaders() (list []Finding) {
	for _, a := range g.own {
		for _, b := range g.own {
			if a.Leads() && b.Leads() && a.host.ID != b.host.ID &&
				!slices.Contains(a.Members(), b.host.ID) {
				list = append(list, found(a.host.ID, health.Mismatched, "leads without %s, which leads as "+
					"well: if that lasts, a recovery has split the group, and both sides take writes; stop "+
					"one side", b.host.ID))
			}
		}
	}
	return list
}
