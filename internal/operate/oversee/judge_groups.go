package oversee

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// replica is what one process says about one group.
type replica struct {
	on raft.PeerID
	*adminjson.GroupRow
}

func (r replica) leads() bool { return r.Spare != nil }

// knowsMore sorts the newest leader first, or else the replica with the newest configuration.
func knowsMore(a, b replica) int {
	led := func(r replica) raft.Term {
		if r.leads() {
			return r.Term
		}
		return 0
	}
	return cmp.Or(cmp.Compare(led(b), led(a)), cmp.Compare(b.Index, a.Index),
		cmp.Compare(b.Applied, a.Applied))
}

func (j *judging) judgeGroups() {
	stored := map[raft.GroupID][]replica{}
	for _, p := range j.Processes {
		if r := j.reports[p.ID]; r != nil {
			for i, row := range r.Groups {
				stored[row.Group] = append(stored[row.Group], replica{p.ID, &r.Groups[i]})
			}
		}
	}
	j.Groups = j.intent.Groups
	for i := range j.Groups {
		g := &j.Groups[i]
		j.judgeListed(g, stored[g.Group])
		delete(stored, g.Group)
	}
	for id, replicas := range stored {
		if name, deleted := j.stray(id); !deleted { // or these replicas are about to be deleted
			j.judgeUnlisted(adminjson.ClusterGroup{Name: name, Group: id}, replicas)
		}
	}
	slices.SortFunc(j.Groups, func(a, b adminjson.ClusterGroup) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Group, b.Group))
	})
}

func (j *judging) judgeListed(g *adminjson.ClusterGroup, replicas []replica) {
	if g.State == adminjson.Deleting {
		return
	}
	if g.State != adminjson.Creating {
		if leader := j.judgeReplicas(g, replicas); leader == nil {
			j.Health.Spare = 0
		} else {
			j.processes[leader.on].Leaders++
			j.Health.Spare = min(j.Health.Spare, *leader.Spare)
			j.judgePlaces(g)
		}
	}
	// During a move the group knows of a member before the directory does.
	holders := slices.Concat(g.Replicas, g.Voters, g.Learners)
	slices.Sort(holders)
	for _, id := range slices.Compact(holders) {
		if p := j.processes[id]; p != nil {
			p.Replicas++
		}
	}
}

func (j *judging) judgeUnlisted(g adminjson.ClusterGroup, replicas []replica) {
	leader := j.judgeReplicas(&g, replicas)
	stranger := func(r replica) bool { return r.Life != "" && r.Life != leader.Life }
	if leader != nil && !slices.ContainsFunc(replicas, stranger) {
		j.unlisted[g.Group] = *leader.GroupRow
	}
	for _, r := range replicas {
		g.Replicas = append(g.Replicas, r.on)
	}
	g.State, g.Problems = adminjson.Unlisted, nil
	g.Warnings = []adminjson.Finding{found("", adminjson.Unlisted, "is not in the directory, so it "+
		"is neither served nor repaired nor backed up: if that lasts, see raftctl adopt")}
	j.Groups = append(j.Groups, g)
}

// judgeReplicas fills in a group from what its replicas say. It returns the leader, or nil.
func (j *judging) judgeReplicas(g *adminjson.ClusterGroup, replicas []replica) (leader *replica) {
	best := replica{GroupRow: &adminjson.GroupRow{}}
	if len(replicas) > 0 {
		best = slices.MinFunc(replicas, knowsMore)
	}
	g.Voters, g.Learners, g.Applied = best.Voters, best.Learners, best.Applied
	members := slices.Concat(g.Voters, g.Learners)
	if len(members) == 0 {
		members = g.Replicas
	}
	for _, id := range members {
		at := slices.IndexFunc(replicas, func(r replica) bool { return r.on == id })
		switch {
		case at >= 0: // what a member says about itself goes before what its leader says
			// The target of a move knows no leader until it is first reached. That is only unconfirmed.
			arriving := slices.Contains(g.Learners, id) && len(replicas[at].Voters) == 0
			own := func(f adminjson.Finding) bool {
				return f.Member == id && !(arriving && f.Kind == health.NoLeader)
			}
			g.Problems = merged(g.Problems, replicas[at].Problems, own)
			g.Warnings = merged(g.Warnings, replicas[at].Warnings, own)
		case j.reports[id] == nil:
			g.Problems = append(g.Problems, found(id, health.Silent, "does not answer"))
		default:
			g.Problems = append(g.Problems,
				found(id, kindMissing, "is a member, but does not have the group at present"))
		}
	}
	if !best.leads() {
		g.State = health.Unavailable
		// One line says what each replica would say in other words.
		g.Problems = slices.DeleteFunc(g.Problems,
			func(f adminjson.Finding) bool { return f.Kind == health.NoLeader })
		g.Problems = append(g.Problems, found("", health.NoLeader, "no process that answers leads it: "+
			"if that lasts, see that a majority of its voters runs"))
		return nil
	}
	g.Leader, g.Sleeping = best.on, best.Sleeping
	answered := func(f adminjson.Finding) bool { // of the others, all is said
		return f.Member == "" || !slices.Contains(members, f.Member) ||
			slices.ContainsFunc(replicas, func(r replica) bool { return r.on == f.Member })
	}
	g.Problems = merged(g.Problems, best.Problems, answered)
	g.Warnings = merged(g.Warnings, best.Warnings, answered)
	for _, r := range replicas { // a member that has just restarted is still confirmed to its leader
		if slices.Contains(members, r.on) && (r.Leader != best.on || r.Term != best.Term) &&
			!slices.Contains(best.Unconfirmed, r.on) {
			best.Unconfirmed = append(best.Unconfirmed, r.on)
		}
	}
	g.State = j.stateOf(g, best)
	return &best
}

// stateOf returns the state of a group with a leader. It is degraded, not unavailable, if a
// follower has failed.
func (j *judging) stateOf(g *adminjson.ClusterGroup, leader replica) string {
	answering := 0
	for _, id := range g.Voters {
		if j.reports[id] != nil {
			answering++
		}
	}
	// A leader that sleeps has not noticed yet who is gone.
	*leader.Spare = max(0, min(*leader.Spare, answering-len(g.Voters)/2-1))
	switch {
	case leader.State == health.Unavailable || answering <= len(g.Voters)/2:
		return health.Unavailable
	case len(g.Problems) > 0:
		return health.Degraded
	case len(leader.Unconfirmed) == 0:
		return health.OK
	}
	for _, id := range leader.Unconfirmed {
		g.Problems = append(g.Problems,
			found(id, health.Unconfirmed, "the leader has not seen it work yet: ask again"))
	}
	return health.Unconfirmed
}

// merged adds the wanted findings to a list, unless it has one of that member and kind.
func merged(
	list, more []adminjson.Finding, wanted func(adminjson.Finding) bool,
) []adminjson.Finding {
	for _, f := range more {
		same := func(e adminjson.Finding) bool { return e.Member == f.Member && e.Kind == f.Kind }
		if wanted(f) && !slices.ContainsFunc(list, same) {
			list = append(list, f)
		}
	}
	return list
}

// judgePlaces finds what a group can't know: that it should have more voters, or other zones.
func (j *judging) judgePlaces(g *adminjson.ClusterGroup) {
	if want := j.intent.Replicas; len(g.Voters) < min(want, j.takers) {
		g.State = health.Worse(g.State, health.Degraded)
		g.Problems = append(g.Problems,
			found("", kindFewVoters, "has %d of %d voters", len(g.Voters), want))
	} else if len(g.Voters) < want {
		g.Warnings = append(g.Warnings,
			found("", kindFewVoters, "has %d of %d voters: start more processes", len(g.Voters), want))
	}
	if len(j.zones) < 3 || len(g.Voters) < 3 { // then no placement survives the loss of any zone
		return
	}
	inZone := map[string]int{}
	for _, id := range g.Voters {
		if p := j.processes[id]; p != nil && p.Zone != "" {
			if inZone[p.Zone]++; inZone[p.Zone] == len(g.Voters)/2+1 {
				g.Warnings = append(g.Warnings,
					found("", kindOneZone, "has a majority of its voters in the zone %q", p.Zone))
			}
		}
	}
}
