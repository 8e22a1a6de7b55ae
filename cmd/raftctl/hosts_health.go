package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	verdicts "github.com/jraft-go/jraft/internal/health"
	"github.com/jraft-go/jraft/raft"
)

// hostsView is all groups as their Hosts see them. Like [view], it adds to their verdicts only who
// does not answer, and whether the answers fit together.
type hostsView struct {
	At       time.Time         `json:"time"`
	Hosts    []*host           `json:"processes"`
	Silent   map[string]string `json:"silent"` // the addresses without an answer, and why
	States   map[string]int    `json:"groups"` // how many groups are in each state
	Problems []string          `json:"problems"`
	Warnings []string          `json:"warnings,omitempty"`

	groups []*hostedGroup // by id
}

// hostedGroup is a group as all its Hosts see it.
type hostedGroup struct {
	replica             // the first of replicas, with the state and the problems of the whole group
	replicas []*replica // see knowsMore
}

// The kinds of problems that no single Host can see.
const (
	kindUnasked = "unasked"
	kindMissing = "missing"
)

func (v *hostsView) asked(id string) bool {
	return slices.ContainsFunc(v.Hosts, func(h *host) bool { return h.ID == id })
}

// judge finds the problems. A member is unconfirmed until it has applied up to its group's index in
// reached.
func (v *hostsView) judge(reached map[raft.GroupID]uint64) {
	v.States, v.Problems, v.Warnings = map[string]int{}, []string{}, nil
	for _, addr := range slices.Sorted(maps.Keys(v.Silent)) {
		v.Problems = append(v.Problems, "no answer from "+addr+": "+v.Silent[addr])
	}
	for _, h := range v.Hosts {
		if h.Fault != "" {
			v.Problems = append(v.Problems, h.ID+": the process has failed: "+h.Fault)
		}
	}
	var problems, warnings verdicts.Tally
	for _, g := range v.groups {
		g.replica = *g.replicas[0]
		g.Problems = g.findProblems(v, reached[g.Group])
		g.State = g.state()
		v.States[g.State]++
		tally(&problems, g.Group, g.Problems)
		tally(&warnings, g.Group, g.Warnings)
	}
	for _, s := range problems.Summaries() {
		v.Problems = append(v.Problems, s.String())
	}
	for _, s := range warnings.Summaries() {
		v.Warnings = append(v.Warnings, s.String())
	}
}

func tally(t *verdicts.Tally, g raft.GroupID, list []finding) {
	for _, f := range list {
		t.Add(g, verdicts.Finding{Member: raft.PeerID(f.Member), Kind: f.Kind, Text: f.Text})
	}
}

func (g *hostedGroup) findProblems(v *hostsView, reached uint64) (list []finding) {
	add := func(f finding) {
		if !slices.ContainsFunc(list, f.sameProblem) {
			list = append(list, f)
		}
	}
	for _, r := range g.replicas {
		for _, f := range r.Problems {
			// To its leader, a process that has lost the replica looks like one that is down.
			if f.Kind == verdicts.Silent {
				if kind, text := g.doubt(v, f.Member, reached); kind == kindMissing {
					f.Kind, f.Text = kind, text
				}
			}
			add(f)
		}
		if r.Life != "" && g.Life != "" && r.Life != g.Life || r.leads() && r != g.replicas[0] {
			add(finding{r.host.ID, verdicts.Mismatched, "does not follow the same leader as " + g.host.ID +
				": if that lasts, there are two groups of this name; stop one side"})
		}
	}
	for _, id := range g.members() {
		if !slices.ContainsFunc(list, func(f finding) bool { return f.Member == id }) {
			if kind, text := g.doubt(v, id, reached); kind != "" {
				add(finding{id, kind, text})
			}
		}
	}
	if !g.leads() && len(list) == 0 {
		add(finding{"", verdicts.Unconfirmed, "no leader has answered: ask again"})
	}
	return list
}

// split reports whether the group was founded twice, or has a leader that another one does not
// count as a member.
func (g *hostedGroup) split() bool {
	for _, a := range g.replicas {
		for _, b := range g.replicas {
			if a.Life != "" && b.Life != "" && a.Life != b.Life ||
				a != b && a.leads() && b.leads() && !slices.Contains(a.members(), b.host.ID) {
				return true
			}
		}
	}
	return false
}

// doubt returns why a member against which no verdict speaks can't be counted on.
func (g *hostedGroup) doubt(v *hostsView, id string, reached uint64) (kind, text string) {
	at := slices.IndexFunc(g.replicas, func(r *replica) bool { return r.host.ID == id })
	switch {
	case !v.asked(id):
		return kindUnasked, "has not answered: see that it runs, and name its address"
	case at < 0:
		return kindMissing, "is a member, but does not have the group: check its directory. If the " +
			"data is lost, raftctl rebalance copies it back"
	}
	switch r := g.replicas[at]; {
	case r.Term != g.Term || r.Leader != g.Leader:
		return verdicts.Unconfirmed, "knows another leader or term than " + g.host.ID + ": ask again"
	case r.Applied < reached:
		return verdicts.Unconfirmed, "has not applied all entries: wait until it has caught up"
	case slices.Contains(g.Unconfirmed, id):
		return verdicts.Unconfirmed, "the leader has not seen it work yet: ask again"
	}
	return "", ""
}

// state is that of the whole group: it is degraded, not unavailable, if a follower has failed.
func (g *hostedGroup) state() string {
	state := g.replicas[0].State
	for _, f := range g.Problems {
		if f.Kind == verdicts.Unconfirmed || f.Kind == kindUnasked {
			state = verdicts.Worse(state, verdicts.Unconfirmed)
		} else if state != verdicts.Removed {
			state = verdicts.Worse(state, verdicts.Degraded)
		}
	}
	return state
}

// surveyed is a [view] or a [hostsView].
type surveyed interface {
	String() string
	check(spare uint) error
}

// survey looks at one group, or at all if the addresses are Hosts and no group is named. Like
// [client.lookUntilConfirmed], it gives unconfirmed members a moment.
func (c *client) survey(ctx context.Context) (surveyed, error) {
	if v, err := c.lookUntilConfirmed(ctx); !errors.Is(err, errHost) {
		return v, err
	}
	v, err := c.lookAtHosts(ctx)
	reached := map[raft.GroupID]uint64{}
	for _, g := range v.groups {
		reached[g.Group] = g.Applied
	}
	for deadline := time.Now().Add(confirmTime); err == nil; v, err = c.lookAtHosts(ctx) {
		working := v.States[verdicts.OK] + v.States[verdicts.Unconfirmed]
		if working < len(v.groups) || len(v.Silent)+len(v.unasked()) > 0 {
			break // a moment would not help
		}
		if v.judge(reached); v.States[verdicts.Unconfirmed] == 0 || time.Now().After(deadline) {
			break
		}
		select {
		case <-ctx.Done():
			return v, nil
		case <-time.After(confirmPause):
		}
	}
	return v, err
}

// unasked returns the members of any group that have not answered.
func (v *hostsView) unasked() []string {
	ids := map[string]bool{}
	for _, g := range v.groups {
		for _, id := range g.members() {
			ids[id] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(ids)), v.asked)
}

// weakest returns the groups with the fewest voters to spare, and how many that is.
func (v *hostsView) weakest() (groups []raft.GroupID, spare uint) {
	for _, g := range v.groups {
		if g.leads() && (groups == nil || *g.Spare < spare) {
			groups, spare = nil, *g.Spare
		}
		if g.leads() && *g.Spare == spare {
			groups = append(groups, g.Group)
		}
	}
	return groups, spare
}

// String returns a table of the processes, and what is wrong.
func (v *hostsView) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s", countGroups(len(v.groups)), ofCluster(v.Hosts[0].Cluster))
	for _, state := range verdicts.States {
		if n := v.States[state]; n > 0 {
			fmt.Fprintf(&b, ", %d %s", n, state)
		}
	}
	b.WriteString("\n\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PROCESS\tADDRESS\tRUNNING\tLEADING\tSLEEPING\tLEADERLESS\tFAILED\tUNSTARTED")
	for _, h := range v.Hosts {
		n := h.Groups
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", h.ID, h.Addr, n.Running, n.Leading,
			n.Sleeping, n.Leaderless, n.Failed, n.Unstarted)
	}
	for _, id := range v.unasked() {
		fmt.Fprintln(w, id+strings.Repeat("\t-", 7))
	}
	w.Flush()
	for _, h := range v.Hosts {
		if h.Retired {
			b.WriteString("\n" + h.ID + " is retired: it takes no replicas")
		} else if h.Drained {
			b.WriteString("\n" + h.ID + " is drained: it takes no replicas until a rebalance names it")
		}
	}
	for _, line := range v.Warnings {
		b.WriteString("\nwarning: " + line)
	}
	if len(v.Problems) > 0 {
		return b.String() + "\n" + strings.Join(v.Problems, "\n")
	}
	if groups, spare := v.weakest(); len(groups) > 0 {
		b.WriteString("\nall groups commit. " + v.describeWeakest(groups, spare))
	}
	return b.String() + "\nno problems found"
}

func (v *hostsView) describeWeakest(groups []raft.GroupID, spare uint) string {
	who := "Each of " + verdicts.Some(groups, len(groups))
	if len(groups) == len(v.groups) {
		who = "Each group"
	} else if len(groups) == 1 {
		who = "Group " + string(groups[0])
	}
	return who + " " + spareText(spare)
}

func countGroups(n int) string {
	if n == 1 {
		return "1 group"
	}
	return fmt.Sprintf("%d groups", n)
}

// check makes the exit code tell scripts whether a process may be stopped.
func (v *hostsView) check(spare uint) error {
	if len(v.Problems) > 0 {
		return failed(fmt.Errorf("problems found: %d", len(v.Problems)),
			"see the output; raftctl groups --problems lists the groups")
	}
	if groups, least := v.weakest(); len(groups) > 0 && least < spare {
		return failed(errors.New(v.describeWeakest(groups, least)), "add voters that may lead")
	}
	return nil
}
