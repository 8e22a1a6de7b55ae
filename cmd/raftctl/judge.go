package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// The members judge themselves, and the leader judges the group: see package health. raftctl adds
// only what no single member can know: who does not answer, and whether the answers fit together.

type finding = adminjson.Finding

func found(id raft.PeerID, kind, format string, args ...any) finding {
	return finding{Member: id, Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// The kinds of problems that no single process can see.
const (
	kindUnasked = "unasked"
	kindMissing = "missing"
)

// evidence is what members must show to count as working. The zero value asks for none.
type evidence struct {
	applied map[raft.GroupID]raft.Index // by a member that answers
	since   time.Time                   // the leader has heard any other member since then
}

// judge sets the problems and the state of each group.
func (v *view) judge(wanted evidence) {
	for _, g := range v.groups {
		g.Problems = v.faults(g)
		if len(g.Problems) == 0 {
			g.Problems = v.doubts(g, wanted)
		}
		g.State = g.state()
	}
}

// faults returns what is known to be wrong with a group.
func (v *view) faults(g *hostedGroup) (list []finding) {
	if v.detailed && g.Leader == "" {
		list = append(list, finding{Kind: health.NoLeader, Text: "nobody leads" + g.whyNoLeader()})
	}
	list = append(list, v.misfits(g)...)
	for _, f := range g.reported() {
		// To its leader, a process that has lost the replica looks like one that is down.
		if missing := v.absence(g, f.Member); f.Kind == health.Silent && missing.Kind == kindMissing {
			f = missing
		}
		if !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	for _, id := range g.members() {
		told := slices.ContainsFunc(list, func(f finding) bool { return f.Member == id })
		if f := v.absence(g, id); f.Kind != "" && !told {
			list = append(list, f)
		}
	}
	if v.detailed && len(g.status.CatchingUp) > 0 {
		list = append(list, found("", health.Changing, "catching up before they become voters: %s",
			join(g.status.CatchingUp, ", ")))
	}
	return list
}

// reported returns the problems in the members' verdicts. Several may see one problem, and word it
// differently: what a member says about itself goes first, and then what the leader says.
func (g *hostedGroup) reported() (list []finding) {
	tell := func(problems []finding) {
		earlier := list
		for _, f := range problems {
			same := func(e finding) bool { return e.Member == f.Member && e.Kind == f.Kind }
			if f.Kind == "" || !slices.ContainsFunc(earlier, same) {
				list = append(list, f)
			}
		}
	}
	for _, r := range g.replicas {
		tell(slices.DeleteFunc(slices.Clone(r.Problems),
			func(f finding) bool { return f.Member != r.host.ID }))
	}
	tell(g.best.Problems)
	for _, r := range g.own {
		if !r.leads() { // what a deposed leader says about others is out of date
			tell(r.Problems)
		}
	}
	return list
}

// misfits returns the members whose answers don't fit those of the others. A list of groups has no
// origins, so there any second leader may be that of another group.
func (v *view) misfits(g *hostedGroup) (list []finding) {
	if v.detailed {
		list = g.rivals()
	}
	for _, r := range g.replicas {
		switch stranger := !slices.Contains(g.own, r); {
		case v.detailed && stranger:
			list = append(list, found(r.host.ID, health.Mismatched,
				"belongs to another group than %s, and is left out of the table", g.host.ID))
		case !v.detailed && (stranger || r.leads() && r != g.best):
			list = append(list, found(r.host.ID, health.Mismatched, "does not follow the same leader as "+
				"%s: if that lasts, there are two groups of this name; stop one side", g.host.ID))
		}
	}
	return list
}

// absence returns why a member has said nothing about its group, or the zero finding. In a detailed
// view that is no fault, because the leader says when it has last heard each member.
func (v *view) absence(g *hostedGroup, id raft.PeerID) finding {
	its := func(r *replica) bool { return r.host.ID == id }
	switch {
	case v.detailed || slices.ContainsFunc(g.replicas, its):
		return finding{}
	case v.asked(id):
		return found(id, kindMissing, "is a member, but does not have the group: check its directory. "+
			"If the data is lost, raftctl rebalance copies it back")
	}
	return found(id, kindUnasked, "has not answered: see that it runs, and name its address")
}

// whyNoLeader counts the voters that answer, in a detailed view.
func (g *hostedGroup) whyNoLeader() string {
	var count health.Headcount
	var silent, mayLead []raft.PeerID
	for _, m := range g.status.Members {
		if m.Role != "voter" {
			continue
		}
		answers := g.of(m.ID) != nil
		if count.Add(m.Priority, answers); !answers {
			silent = append(silent, m.ID)
		}
		if m.Priority != raft.NeverLeader {
			mayLead = append(mayLead, m.ID)
		}
	}
	switch {
	case len(g.status.Members) == 0:
		return ": no machine that answers is a member of a group"
	case count.Up < count.Needed():
		return fmt.Sprintf(": %d of %d voters answer, and %d are needed. Start %s, or ask them with "+
			"--addr", count.Up, count.Voters, count.Needed(), join(silent, ", "))
	case count.MayLead == 0:
		return fmt.Sprintf(": every voter that answers has the priority NeverLeader. Start %s, or ask "+
			"with --addr", join(mayLead, " or "))
	}
	return fmt.Sprintf(", although %d of %d voters answer: they may be electing a leader, or not "+
		"reach each other", count.Up, count.Voters)
}

// doubts returns why a group without a fault can't be counted on yet.
func (v *view) doubts(g *hostedGroup, wanted evidence) (list []finding) {
	doubt := func(id raft.PeerID, format string, args ...any) {
		list = append(list, found(id, health.Unconfirmed, format, args...))
	}
	for _, id := range g.members() {
		switch r := g.of(id); {
		case r != nil && r.Applied < wanted.applied[g.Group]: // some members don't tell the leader
			doubt(id, "has applied %d of %d entries: wait until it has caught up", r.Applied,
				g.committed())
		case r != nil && (r.Term != g.Term || r.Leader != g.Leader):
			doubt(id, "has leader %s in term %d, unlike %s: ask again", r.Leader, r.Term, g.host.ID)
		case slices.Contains(g.Unconfirmed, id):
			doubt(id, "the leader has not seen it work yet: ask again")
		case r == nil && v.detailed:
			// It may have stopped a moment ago, and silence takes seconds to become a fault.
			ago, err := time.ParseDuration(g.status.memberWith(id).LastHeard)
			if err == nil && v.at.Add(-ago).Before(wanted.since) {
				doubt(id, "not heard by the leader for %v: see that it runs, and name its address, too", ago)
			}
		}
	}
	if !v.detailed && !g.leads() && len(list) == 0 { // all members were asked
		doubt("", "no leader has answered: ask again")
	}
	return list
}

// state is that of the whole group: it is degraded, not unavailable, if a follower has failed.
func (g *hostedGroup) state() string {
	state := g.best.State
	for _, f := range g.Problems {
		if f.Kind == health.Unconfirmed || f.Kind == kindUnasked {
			state = health.Worse(state, health.Unconfirmed)
		} else if state != health.Removed {
			state = health.Worse(state, health.Degraded)
		}
	}
	return state
}

// waitingMayHelp reports whether all addresses answer, and no group has anything worse than doubts.
func (v *view) waitingMayHelp() bool {
	return len(v.silent) == 0 && !slices.ContainsFunc(v.groups, func(g *hostedGroup) bool {
		return len(g.Problems) > 0 && g.Problems[0].Kind != health.Unconfirmed
	})
}

// sound reports whether no group has a problem.
func (v *view) sound() bool {
	return !slices.ContainsFunc(v.groups, func(g *hostedGroup) bool { return len(g.Problems) > 0 })
}

// problems has one line for each thing that an operator should know. Of many groups, those with the
// same problem share a line.
func (v *view) problems() []string {
	if len(v.hosts) == 0 {
		return nil // nobody answers, which is an error
	}
	lines := []string{}
	if v.detailed {
		for _, f := range v.groups[0].Problems {
			lines = append(lines, f.String())
		}
		return append(lines, v.noAnswers()...)
	}
	lines = append(lines, v.noAnswers()...)
	for _, h := range v.hosts {
		if h.Fault != "" {
			lines = append(lines, fmt.Sprintf("%s: the process has failed: %s", h.ID, h.Fault))
		}
	}
	return append(lines, v.tally(func(g *hostedGroup) []finding { return g.Problems })...)
}

func (v *view) tally(findings func(*hostedGroup) []finding) (lines []string) {
	var t health.Tally
	for _, g := range v.groups {
		for _, f := range findings(g) {
			t.Add(g.Group, health.Finding(f))
		}
	}
	for _, s := range t.Summaries() {
		lines = append(lines, s.String())
	}
	return lines
}

// weakest returns the fewest voters that a group has to spare, and a sentence that says so. The
// sentence is empty if no leader has answered.
func (v *view) weakest() (spare int, sentence string) {
	var groups []raft.GroupID
	for _, g := range v.groups {
		if g.leads() && (groups == nil || *g.Spare < spare) {
			groups, spare = nil, *g.Spare
		}
		if g.leads() && *g.Spare == spare {
			groups = append(groups, g.Group)
		}
	}
	switch text := spareText(spare); {
	case len(groups) == 0:
		return 0, ""
	case v.detailed:
		return spare, "the group " + text
	case len(groups) == len(v.groups):
		return spare, "Each group " + text
	case len(groups) == 1:
		return spare, "Group " + string(groups[0]) + " " + text
	default:
		return spare, "Each of " + health.Some(groups, len(groups)) + " " + text
	}
}

func spareText(spare int) string {
	switch spare {
	case 0:
		return "has no voter to spare: stopping one may stop the group"
	case 1:
		return "has 1 voter to spare"
	}
	return fmt.Sprintf("has %d voters to spare", spare)
}

// check makes the exit code tell scripts whether a process may be stopped.
func (v *view) check(spare uint) error {
	problems, details := len(v.problems()), "see the output"
	if !v.detailed {
		details += "; raftctl groups --problems lists the groups"
	}
	switch least, sentence := v.weakest(); {
	case problems > 0:
		return failed(fmt.Errorf("problems found: %d", problems), details)
	case len(v.groups) == 0:
	case sentence == "":
		return failed(errors.New("the leader was not asked, and only it knows how the others are"),
			"name its address, too")
	case spare > 0 && v.detailed && v.best().Health == nil:
		return failed(errors.New("the leader's release does not say how many voters may fail"),
			"use --check without --spare until it is upgraded")
	case uint(max(least, 0)) < spare:
		return failed(errors.New(sentence), "add voters that may lead")
	}
	return nil
}
