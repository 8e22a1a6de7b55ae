package remote

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// This file assesses the health of groups. It extends package clusterhealth with facts that only raftctl has, such as
// which addresses were queried.

// Finding is a problem or a warning about a group.
type Finding = adminjson.Finding

func found(id raft.PeerID, kind, format string, args ...any) Finding {
	return Finding{Member: id, Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// evidence has the thresholds that a member must meet before raftctl considers it working. The zero value requires
// nothing.
type evidence struct {
	// applied is, for each group, the index that a member must have applied. Only members that answer raftctl are
	// checked.
	applied map[raft.GroupID]raft.Index
	// since applies to members that raftctl has no answer from. Such a member counts as working only if the leader has
	// heard from it after this time.
	since time.Time
}

// judge computes each group's health state, problems and warnings.
func (v *View) judge(wanted evidence) {
	for _, g := range v.Groups {
		said := func(r *Replica) clusterhealth.Replica {
			return clusterhealth.Replica{
				On: r.host.ID, GroupRow: &r.GroupRow, Stranger: !slices.Contains(g.own, r),
				Starting: r.Status != nil && r.Status.Starting,
			}
		}
		all := clusterhealth.Group{Best: said(g.Best), Members: g.Members(), Absent: v.absent,
			Doubt: func(id raft.PeerID) Finding { return v.doubt(g, id, wanted) }}
		for _, r := range g.replicas {
			all.Replicas = append(all.Replicas, said(r))
		}
		if v.Detailed && g.Leader == "" {
			all.First = []Finding{{Kind: health.NoLeader, Text: "nobody leads" + g.whyNoLeader()}}
		}
		all.First = append(all.First, v.mismatchedReplicas(g)...)
		if v.Detailed && len(g.Status.CatchingUp) > 0 {
			all.Last = []Finding{found("", health.Changing, "catching up before they become voters: %s",
				Join(g.Status.CatchingUp, ", "))}
		}
		g.State, g.Problems, g.Warnings = all.Judge()
		if !v.Detailed && !g.Leads() && len(g.Problems) == 0 {
			// No member reports a problem, but none answered as the leader, so the group's health can't be confirmed.
			g.Problems = []Finding{found("", health.Unconfirmed, "no leader has answered: ask again")}
			g.State = health.Worse(g.State, health.Unconfirmed)
		}
	}
}

// mismatchedReplicas reports replicas that belong to a different group, and rival leaders. Without detailed statuses,
// any second leader is reported, because it might lead a separate group of the same name.
func (v *View) mismatchedReplicas(g *HostedGroup) (list []Finding) {
	if v.Detailed {
		list = g.competingLeaders()
	}
	for _, r := range g.replicas {
		switch stranger := !slices.Contains(g.own, r); {
		case v.Detailed && stranger:
			list = append(list, found(r.host.ID, health.Mismatched,
				"belongs to another group than %s, and is left out of the table", g.host.ID))
		case !v.Detailed && (stranger || (r.Leads() && r != g.Best)):
			list = append(list, found(r.host.ID, health.Mismatched, "does not follow the same leader as "+
				"%s: if that lasts, there are two groups of this name; stop one side", g.host.ID))
		}
	}
	return list
}

// absent returns the problem to report for a member that has sent no status. The detailed view of one group needs none,
// because it shows when the leader last heard from each member.
func (v *View) absent(id raft.PeerID) Finding {
	switch {
	case v.Detailed:
		return Finding{}
	case v.asked(id):
		return found(id, clusterhealth.KindMissing, "is a member, but does not have the group: "+
			"check its directory. If the data is lost, raftctl rebalance copies it back")
	}
	return found(id, clusterhealth.KindUnasked,
		"has not answered: see that it runs, and name its address")
}

// whyNoLeader explains why the group has no leader, based on which voters have answered. g.Status must not be nil.
func (g *HostedGroup) whyNoLeader() string {
	var count health.Headcount
	var silent, mayLead, empty, lostLog []raft.PeerID
	for _, m := range g.Status.Members {
		if m.Role != "voter" {
			continue
		}
		if m.Witness {
			m.Priority = raft.Witness
		}
		r := g.Of(m.ID)
		count.Add(m.Priority, r != nil)
		if r == nil {
			silent = append(silent, m.ID)
		} else if !m.Witness && r.Status != nil && r.Status.Log.Last == 0 {
			empty = append(empty, m.ID)
		}
		if r != nil && r.seemsEmptied() {
			lostLog = append(lostLog, m.ID)
		}
		if m.Priority > raft.NeverLeader {
			mayLead = append(mayLead, m.ID)
		}
	}
	switch {
	case len(g.Status.Members) == 0:
		return ": no machine that answers is a member of a group"
	case count.Up < count.Needed():
		return fmt.Sprintf(": %d of %d voters answer, and %d are needed. Start %s, or ask them with "+
			"--addr", count.Up, count.Voters, count.Needed(), Join(silent, ", "))
	case len(empty) == count.Voters-1 && g.witnessHasLog():
		return fmt.Sprintf(": %s are empty, and the witness has no state. Start one of them on its "+
			"old data, or restore a backup as a new group. That loses the writes since the backup, so first stop all members, "+
			"and try raftctl dir recover NEW-DIR WITNESS-DIR --backup FILE --voter ID=HOST:PORT, which keeps them",
			Join(empty, ", "))
	case count.MayLead == 0:
		return fmt.Sprintf(": every voter that answers has the priority NeverLeader. Start %s, or ask "+
			"with --addr", Join(mayLead, " or "))
	}
	why := fmt.Sprintf(", although %d of %d voters answer: they may be electing a leader, or not "+
		"reach each other", count.Up, count.Voters)
	if count.Up-len(lostLog) >= count.Needed() || !g.reportsLostLog() {
		return why
	}
	why += fmt.Sprintf(". But no election can succeed, because these voters have lost their logs, and have no vote: %s. ",
		Join(lostLog, ", "))
	if count.Voters-len(lostLog) >= count.Needed() {
		return why + fmt.Sprintf("Start %s, or ask with --addr", Join(silent, ", "))
	}
	return why + "Start them on their old data. If that is gone, the quorum is lost: see raftctl dir recover --help"
}

// seemsEmptied reports whether a voter has at most the entry with the initial peers. It is also true for a voter that has
// received entries again, but still acts as a learner.
func (r *Replica) seemsEmptied() bool {
	s := r.Status
	return s != nil && (s.Log.Last <= 1 || (s.Role == "learner" && s.MemberWith(s.ID).Role == "voter"))
}

// reportsLostLog reports whether a member says that voters have lost their logs. The voters of a new group are empty
// too, but nobody says that of them.
func (g *HostedGroup) reportsLostLog() bool {
	return slices.ContainsFunc(g.own, func(r *Replica) bool {
		return slices.ContainsFunc(r.Problems, func(f Finding) bool { return f.Kind == health.NoVote })
	})
}

// witnessHasLog reports whether the group's voting witness has answered, and has a non-empty log.
func (g *HostedGroup) witnessHasLog() bool {
	for _, m := range g.Status.Members {
		if r := g.Of(m.ID); m.Witness && m.Role == "voter" && r != nil && r.Status != nil {
			return r.Status.Log.Last > 0
		}
	}
	return false
}

// doubt returns a problem if a member can't be confirmed as working, because it has not applied enough entries or the
// leader has not heard from it recently. Otherwise it returns the zero value.
func (v *View) doubt(g *HostedGroup, id raft.PeerID, wanted evidence) Finding {
	switch r := g.Of(id); {
	// Use the applied index from the member's status, because the leader does not always know it.
	case r != nil && r.Applied < wanted.applied[g.Group]:
		return found(id, health.Unconfirmed, "has applied %d of %d entries: wait until it has caught up",
			r.Applied, g.committed())
	case r == nil && v.Detailed && !slices.Contains(g.Unconfirmed, id):
		// Check when the leader last heard from the member. If the member has only just stopped, the leader will not
		// report it as down for several seconds.
		ago, err := time.ParseDuration(g.Status.MemberWith(id).LastHeard)
		if err == nil && v.At.Add(-ago).Before(wanted.since) {
			return found(id, health.Unconfirmed, "not heard by the leader for %v: see that it runs, and "+
				"name its address, too", ago)
		}
	}
	return Finding{}
}

// waitingMayHelp reports whether polling again is worthwhile: every address answers, and the only problems are members
// whose health is not yet confirmed.
func (v *View) waitingMayHelp() bool {
	return len(v.Silent) == 0 && !slices.ContainsFunc(v.Groups, func(g *HostedGroup) bool {
		return len(g.Problems) > 0 && g.Problems[0].Kind != health.Unconfirmed
	})
}

// sound reports whether no group has a problem.
func (v *View) sound() bool {
	return !slices.ContainsFunc(v.Groups, func(g *HostedGroup) bool { return len(g.Problems) > 0 })
}

// problems returns one line for each problem. Groups that have the same problem share a line.
func (v *View) problems() []string {
	if len(v.Hosts) == 0 {
		return nil // no process has answered, and the caller reports that as an error
	}
	lines := []string{}
	if v.Detailed {
		for _, f := range v.Groups[0].Problems {
			lines = append(lines, f.String())
		}
		return append(lines, v.NoAnswers()...)
	}
	lines = append(lines, v.NoAnswers()...)
	for _, h := range v.Hosts {
		if h.Fault != "" {
			lines = append(lines, fmt.Sprintf("%s: the process has failed: %s", h.ID, h.Fault))
		}
	}
	return append(lines, v.Tally(func(g *HostedGroup) []Finding { return g.Problems })...)
}

// Tally returns one line for each of the findings that the function selects. Groups that have the same finding share a line.
func (v *View) Tally(findings func(*HostedGroup) []Finding) (lines []string) {
	var t health.Tally
	for _, g := range v.Groups {
		for _, f := range findings(g) {
			t.Add(g.Group, health.Finding(f))
		}
	}
	for _, s := range t.Summaries() {
		lines = append(lines, s.String())
	}
	return lines
}

// Weakest returns how many voter failures the most fragile group can tolerate, and a sentence that tells the user so.
// The sentence is empty if no leader has answered.
func (v *View) Weakest() (spare int, sentence string) {
	var groups []raft.GroupID
	for _, g := range v.Groups {
		if g.Leads() && (groups == nil || *g.Spare < spare) {
			groups, spare = nil, *g.Spare
		}
		if g.Leads() && *g.Spare == spare {
			groups = append(groups, g.Group)
		}
	}
	switch text := SpareText(spare); {
	case len(groups) == 0:
		return 0, ""
	case v.Detailed:
		return spare, "the group " + text
	case len(groups) == len(v.Groups):
		return spare, "Each group " + text
	case len(groups) == 1:
		return spare, "Group " + string(groups[0]) + " " + text
	default:
		return spare, "Each of " + health.Some(groups, len(groups)) + " " + text
	}
}

// SpareText says how many voters a group can lose. The text continues a subject such as "the group".
func SpareText(spare int) string {
	switch spare {
	case 0:
		return "has no voter to spare: stopping one may stop the group"
	case 1:
		return "has 1 voter to spare"
	}
	return fmt.Sprintf("has %d voters to spare", spare)
}

// check implements --check. It returns an error unless every group is healthy, and can tolerate the given number of
// voter failures.
func (v *View) check(spare uint) error {
	problems, details := len(v.problems()), "see the output"
	if !v.Detailed {
		details += "; raftctl groups --problems lists the groups"
	}
	switch least, sentence := v.Weakest(); {
	case problems > 0:
		return Failed(fmt.Errorf("problems found: %d", problems), details)
	case len(v.Groups) == 0:
	case sentence == "":
		return Failed(errors.New("the leader was not asked, and only it knows how the others are"),
			"name its address, too")
	case uint(max(least, 0)) < spare:
		return Failed(errors.New(sentence), "add voters that may lead")
	}
	return nil
}
