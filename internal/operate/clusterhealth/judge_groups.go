package clusterhealth

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

func (j *viewBuilder) judgeGroups() {
	stored := map[raft.GroupID][]Replica{}
	for _, p := range j.Processes {
		if r := j.reports[p.ID]; r != nil {
			for i, row := range r.Groups {
				stored[row.Group] = append(stored[row.Group], Replica{On: p.ID, GroupRow: &r.Groups[i]})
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
		// Skip deleted groups, whose replicas are about to be removed.
		if name, deleted := j.stray(id); !deleted {
			j.judgeUnlisted(adminjson.ClusterGroup{Name: name, Group: id}, replicas)
		}
	}
	j.judgeRestores()
	slices.SortFunc(j.Groups, func(a, b adminjson.ClusterGroup) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Group, b.Group))
	})
}

// judgeRestores reports each unfinished restore of a backup. It advises a retry only if that can't overwrite newer
// data. A completed restore can look unfinished after the cluster's directory was rolled back.
func (j *viewBuilder) judgeRestores() {
	empty, returned := map[raft.GroupID]bool{"": true}, map[string]bool{}
	for _, r := range j.reports {
		for _, id := range r.Empty {
			empty[id] = true
		}
	}
	for _, name := range j.intent.Returned {
		returned[name] = true
	}
	for _, g := range j.Groups {
		if g.State == adminjson.Unlisted {
			returned[g.Name] = true
		}
	}
	giveUp := "abandon the restore with raftctl delete-group " + directory.StagedName("NAME")
	for i := range j.Groups {
		g := &j.Groups[i]
		name, text := directory.RealName(g.Name), ""
		switch {
		case name == g.Name:
			continue
		case returned[name]:
			text = "a restore has met a group of that name which the directory lacked. That may be its " +
				"result, with newer writes: to keep it, " + giveUp +
				", and see raftctl adopt if it is unlisted"
		case empty[g.Group]:
			text = "a restore is unfinished: unless raftctl restore still runs, repeat it, or " + giveUp
		default:
			text = "a restore may have its backup, and newer writes: it then ends by itself. If this " +
				"lasts, start the silent processes, or retire those that are gone for good. Repeat the " +
				"restore only if most replicas of its new group are lost. " + directory.RetireDanger
		}
		g.Problems = []adminjson.Finding{{Kind: adminjson.Restoring, Text: text}}
	}
}

func (j *viewBuilder) judgeListed(g *adminjson.ClusterGroup, replicas []Replica) {
	if g.State == adminjson.Deleting {
		return
	}
	if g.State != adminjson.Creating {
		if leader := j.judgeReplicas(g, replicas); leader == nil {
			j.Health.Spare = 0
		} else {
			j.processes[leader.On].Leaders++
			j.Health.Spare = min(j.Health.Spare, *leader.Spare)
			j.judgePlacement(g)
		}
	}
	// Include the group's Raft configuration, because a new replica appears there before the cluster's directory lists
	// it.
	holders := slices.Concat(g.Replicas, g.Voters, g.Learners)
	slices.Sort(holders)
	for _, id := range slices.Compact(holders) {
		if p := j.processes[id]; p != nil {
			p.Replicas++
			stores := slices.ContainsFunc(replicas, func(r Replica) bool { return r.On == id })
			if !stores && j.reports[id] != nil {
				p.Missing++
			}
		}
	}
}

func (j *viewBuilder) judgeUnlisted(g adminjson.ClusterGroup, replicas []Replica) {
	leader := j.judgeReplicas(&g, replicas)
	stranger := func(r Replica) bool { return r.Life != "" && r.Life != leader.Life }
	if leader != nil && !slices.ContainsFunc(replicas, stranger) {
		j.unlisted[g.Group] = *leader.GroupRow
	}
	for _, r := range replicas {
		g.Replicas = append(g.Replicas, r.On)
	}
	g.State, g.Problems = adminjson.Unlisted, nil
	g.Warnings = []adminjson.Finding{newFinding("", adminjson.Unlisted, "is not in the directory, so it "+
		"is neither served nor repaired nor backed up: if that lasts, see raftctl adopt")}
	j.Groups = append(j.Groups, g)
}

// judgeReplicas sets g's members and health from its replicas' reports. It returns the leader, or nil.
func (j *viewBuilder) judgeReplicas(g *adminjson.ClusterGroup, replicas []Replica) (leader *Replica) {
	best := Replica{GroupRow: &adminjson.GroupRow{}}
	if len(replicas) > 0 {
		best = slices.MinFunc(replicas,
			func(a, b Replica) int { return KnowsMore(a.GroupRow, b.GroupRow) })
	}
	g.Voters, g.Learners, g.Applied = best.Voters, best.Learners, best.Applied
	g.SnapshotBytes = best.SnapshotBytes
	all := Group{Members: slices.Concat(g.Voters, g.Learners), Absent: j.absent}
	if len(all.Members) == 0 {
		all.Members = g.Replicas
	}
	relevant := func(r Replica) Replica {
		// A newly added learner knows no leader until the leader contacts it. That is not a fault.
		arriving := slices.Contains(g.Learners, r.On) && len(r.Voters) == 0
		r.GroupRow = new(*r.GroupRow)
		r.Problems = slices.DeleteFunc(slices.Clone(r.Problems), func(f adminjson.Finding) bool {
			stored := slices.ContainsFunc(replicas, func(r Replica) bool { return r.On == f.Member })
			// Drop findings about a leaderless group or a missing replica, which are reported separately. Also drop "no
			// leader" on a joining learner, where it is normal.
			return (f.Kind == health.NoLeader && (arriving || !best.leads())) ||
				(!stored && slices.Contains(all.Members, f.Member))
		})
		return r
	}
	for _, r := range replicas {
		// Ignore leftover replicas on processes that are no longer members of the group.
		if slices.Contains(all.Members, r.On) {
			all.Replicas = append(all.Replicas, relevant(r))
		}
	}
	all.Best = relevant(best)
	if !best.leads() {
		all.Last = append(all.Last, newFinding("", health.NoLeader, "no process that answers leads it: "+
			"if that lasts, see that a majority of its voters runs"))
	}
	g.State, g.Problems, g.Warnings = all.Judge()
	if !best.leads() {
		g.State = health.Unavailable
		return nil
	}
	g.Leader, g.Sleeping = best.On, best.Sleeping
	// Compute how many more voters may fail. An idle leader may not have noticed that some are down.
	spare := (len(g.Voters) - 1) / 2
	for _, id := range g.Voters {
		if j.reports[id] == nil {
			spare--
		}
	}
	*best.Spare = max(0, min(*best.Spare, spare))
	if spare < 0 {
		g.State = health.Unavailable
	} else if g.State == health.Removed {
		g.State = health.Degraded
	}
	return &best
}

func (j *viewBuilder) absent(id raft.PeerID) adminjson.Finding {
	if j.reports[id] == nil {
		return newFinding(id, health.Silent, "does not answer")
	}
	return newFinding(id, KindMissing, "is a member, but does not have the group at present")
}

// judgePlacement reports a group that has too few voters, or a majority of its voters in one zone. The group's own
// health check can't detect either.
func (j *viewBuilder) judgePlacement(g *adminjson.ClusterGroup) {
	if want := j.intent.Replicas; len(g.Voters) < min(want, j.activeProcesses) {
		g.State = health.Worse(g.State, health.Degraded)
		g.Problems = append(g.Problems,
			newFinding("", kindFewVoters, "has %d of %d voters", len(g.Voters), want))
	} else if len(g.Voters) < want {
		g.Warnings = append(g.Warnings,
			newFinding("", kindFewVoters, "has %d of %d voters: start more processes", len(g.Voters), want))
	}
	if len(j.zones) < 3 || len(g.Voters) < 3 { // with fewer zones or voters, losing one zone can always cost the majority
		return
	}
	inZone := map[string]int{}
	for _, id := range g.Voters {
		if p := j.processes[id]; p != nil && p.Zone != "" {
			inZone[p.Zone]++
			if inZone[p.Zone] == len(g.Voters)/2+1 {
				g.Warnings = append(g.Warnings,
					newFinding("", kindOneZone, "has a majority of its voters in the zone %q", p.Zone))
			}
		}
	}
}
