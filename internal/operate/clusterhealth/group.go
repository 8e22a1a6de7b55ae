package clusterhealth

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// This file combines the members' health reports, for package cluster and raftctl. It finds what no single member can
// know: which members don't answer, and whether the reports agree.

// These constants say why a member's health report is missing.
const (
	// KindUnasked means that the member's process has not answered, or was never asked.
	KindUnasked = "unasked"
	// KindMissing means that the member's process has answered, but has no replica of the group.
	KindMissing = "missing"
)

// Replica is what one process says about one group.
type Replica struct {
	On raft.PeerID
	*adminjson.GroupRow
	// Stranger is true if the replica belongs to a different group that has the same name. Problems that such a replica
	// reports about other members are ignored.
	Stranger bool
	// Starting is true if the replica has no term or leader to report yet.
	Starting bool
}

func (r Replica) leads() bool { return r.Spare != nil }

// KnowsMore compares two replicas' reports on a group, so that the most up-to-date report sorts first. Leaders come
// first, by descending term. Other replicas follow by descending configuration index.
func KnowsMore(a, b *adminjson.GroupRow) int {
	led := func(r *adminjson.GroupRow) raft.Term {
		if r.Spare == nil {
			return 0
		}
		return r.Term + 1
	}
	return cmp.Or(cmp.Compare(led(b), led(a)), cmp.Compare(b.Index, a.Index),
		cmp.Compare(b.Applied, a.Applied), cmp.Compare(b.Term, a.Term))
}

// Group is the input for assessing a group's health: the replicas' reports, and the problems that the caller has found.
type Group struct {
	Replicas []Replica
	Best     Replica // the most up-to-date report, see KnowsMore
	Members  []raft.PeerID

	// First and Last are problems that the caller has found itself. Judge lists First before the problems that the
	// replicas report, and Last after them.
	First, Last []adminjson.Finding
	// Absent returns the problem to report for a member that is not in Replicas, or the zero value to report none.
	Absent func(raft.PeerID) adminjson.Finding
	// Doubt is an optional callback that returns why a member's health is uncertain, or the zero value if it is not.
	Doubt func(raft.PeerID) adminjson.Finding
}

// Judge returns the health of the whole group. A failed follower makes the group degraded, not unavailable. Members
// whose health is merely unknown are listed as problems only if there is no definite problem.
func (g *Group) Judge() (state string, problems, warnings []adminjson.Finding) {
	problems = g.faults()
	if len(problems) == 0 {
		problems = g.doubts()
	}
	state = g.Best.State
	for _, f := range problems {
		if f.Kind == health.Unconfirmed || f.Kind == KindUnasked {
			state = health.Worse(state, health.Unconfirmed)
		} else if state != health.Removed {
			state = health.Worse(state, health.Degraded)
		}
	}
	return state, problems, g.merge(func(r Replica) []adminjson.Finding { return r.Warnings })
}

func (g *Group) faults() []adminjson.Finding {
	absence := func(id raft.PeerID) (f adminjson.Finding) {
		if !slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.On == id }) {
			f = g.Absent(id)
		}
		return f
	}
	list := slices.Clone(g.First)
	for _, f := range g.merge(func(r Replica) []adminjson.Finding { return r.Problems }) {
		// The leader can't tell a process that has lost its replica from one that is down, so prefer the finding that
		// the replica is missing.
		if missing := absence(f.Member); f.Kind == health.Silent && missing.Kind == KindMissing {
			f = missing
		}
		if !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	for _, id := range g.Members {
		told := slices.ContainsFunc(list, func(f adminjson.Finding) bool { return f.Member == id })
		if f := absence(id); f.Kind != "" && !told {
			list = append(list, f)
		}
	}
	return append(list, g.Last...)
}

// merge lists the problems that the replicas report. Among duplicates, it prefers the affected member's report, and
// then the leader's.
func (g *Group) merge(of func(Replica) []adminjson.Finding) (list []adminjson.Finding) {
	tell := func(r Replica, onlyOwn bool) {
		earlier := list
		for _, f := range of(r) {
			same := func(e adminjson.Finding) bool {
				return e == f || (f.Kind != "" && e.Member == f.Member && e.Kind == f.Kind)
			}
			if (!onlyOwn || f.Member == r.On) && !slices.ContainsFunc(earlier, same) {
				list = append(list, f)
			}
		}
	}
	for _, r := range g.Replicas {
		tell(r, true)
	}
	tell(g.Best, false)
	for _, r := range g.Replicas {
		// Skip leaders. The current leader's report was merged above, and a deposed leader's is out of date.
		if !r.Stranger && !r.leads() {
			tell(r, false)
		}
	}
	return list
}

func (g *Group) doubts() (list []adminjson.Finding) {
	for _, id := range g.Members {
		var f adminjson.Finding
		if g.Doubt != nil {
			f = g.Doubt(id)
		}
		// Check that the member agrees with the most up-to-date replica on the term and the leader. It may have
		// restarted without the leader noticing.
		differs := slices.IndexFunc(g.Replicas, func(r Replica) bool {
			return r.On == id && !r.Starting && (r.Term != g.Best.Term || r.Leader != g.Best.Leader)
		})
		switch {
		case f.Kind != "":
		case differs >= 0:
			f = newFinding(id, health.Unconfirmed, "has leader %s in term %d, unlike %s: ask again",
				g.Replicas[differs].Leader, g.Replicas[differs].Term, g.Best.On)
		case slices.Contains(g.Best.Unconfirmed, id):
			f = newFinding(id, health.Unconfirmed, "the leader has not seen it work yet: ask again")
		default:
			continue
		}
		list = append(list, f)
	}
	return list
}
