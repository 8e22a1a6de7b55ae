package main

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// hostedGroup combines the reports of all replicas of one group.
type hostedGroup struct {
	// replica summarizes the group. It is the most up-to-date replica's report, but with the state and problems of the
	// whole group.
	replica

	// replicas has each replica's report, in the order of the addresses that raftctl queried.
	replicas []*replica
	// own is the largest set of replicas that agree on the group's identity. The rest come from another group,
	// bootstrap or import, so their terms and indexes are not comparable.
	own []*replica
	// best is the most up-to-date replica, ignoring any that belong to another group.
	best *replica
}

func newHostedGroup(replicas []*replica) *hostedGroup {
	g := &hostedGroup{replicas: replicas}
	for _, first := range replicas {
		set := []*replica{first}
		for _, r := range replicas {
			if r != first && !slices.ContainsFunc(set, r.inOtherGroup) {
				set = append(set, r)
			}
		}
		if len(set) > len(g.own) {
			g.own = set
		}
	}
	g.best = slices.MinFunc(g.own, knowsMore)
	g.replica = *g.best
	return g
}

// identity distinguishes groups with the same name. It has a random ID chosen by the first leader (life), and a
// checksum of the initial peers (origin). Each is empty if unknown.
type identity struct {
	name         raft.GroupID
	life, origin string
}

func (a identity) differs(b identity) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return a.name != b.name || differ(a.life, b.life) || differ(a.origin, b.origin)
}

func (r *replica) identity() identity {
	if r.status != nil {
		return identity{r.Group, r.Life, r.status.Origin}
	}
	return identity{name: r.Group, life: r.Life}
}

func (r *replica) inOtherGroup(than *replica) bool { return r.identity().differs(than.identity()) }

func knowsMore(a, b *replica) int { return clusterhealth.KnowsMore(&a.GroupRow, &b.GroupRow) }

// committed returns the highest index that the replica's answer shows to be committed.
func (r *replica) committed() raft.Index {
	if r.status != nil {
		return r.status.Log.Committed
	}
	return r.Applied
}

// of returns the member's own report, or nil if it has not answered or is still starting.
func (g *hostedGroup) of(id raft.PeerID) *replica {
	for _, r := range g.own {
		if r.host.ID == id && (r.status == nil || !r.status.Starting) {
			return r
		}
	}
	return nil
}

// split reports whether the replicas have split into independent groups: either the group was bootstrapped twice, or it
// has two leaders, and one is not in the other's configuration.
func (g *hostedGroup) split() bool {
	return len(g.own) < len(g.replicas) || len(g.competingLeaders()) > 0
}

// competingLeaders detects split brain. It reports each pair of leaders in which one is missing from the other's
// configuration. That happens if an operator forces a recovery while the majority is in fact still alive.
func (g *hostedGroup) competingLeaders() (list []finding) {
	for _, a := range g.own {
		for _, b := range g.own {
			if a.leads() && b.leads() && a.host.ID != b.host.ID &&
				!slices.Contains(a.members(), b.host.ID) {
				list = append(list, found(a.host.ID, health.Mismatched, "leads without %s, which leads as "+
					"well: if that lasts, a recovery has split the group, and both sides take writes; stop "+
					"one side", b.host.ID))
			}
		}
	}
	return list
}
