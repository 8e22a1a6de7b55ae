package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// clusterReport is the output of "raftctl members" for a cluster.
type clusterReport struct{ adminjson.Cluster }

// survey fetches the cluster's health report. If the only problem is that some members' health is still unknown, for
// example after an election, it polls for up to confirmTime.
func (c *clusterClient) survey(ctx context.Context) (clusterReport, error) {
	isFault := func(f adminjson.HostFinding) bool { return f.Kind != health.Unconfirmed }
	for end := time.Now().Add(confirmTime); ; {
		v, err := c.verdict(ctx)
		if err != nil || v.Health.OK || slices.ContainsFunc(v.Health.Problems, isFault) ||
			time.Now().After(end) || !sleep(ctx, confirmPause) {
			return clusterReport{v}, err
		}
	}
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// check implements --check. It returns an error unless the cluster is healthy, and every group can tolerate the given
// number of voter failures.
func (r clusterReport) check(spare uint) error {
	switch {
	case !r.Health.OK:
		return failed(fmt.Errorf("problems found: %d", len(r.Health.Problems)),
			"see the output; raftctl groups --problems lists the groups")
	case uint(max(r.Health.Spare, 0)) < spare:
		return failed(fmt.Errorf("the weakest group %s", spareText(r.Health.Spare)),
			"start more processes, or raise the cluster's Replicas")
	}
	return nil
}

// String formats a table of the cluster's processes, followed by the replica moves in progress and any problems.
func (r clusterReport) String() string {
	var b strings.Builder
	total, states := 0, ""
	for _, state := range clusterhealth.States {
		if n := r.Health.Groups[state]; n > 0 {
			total, states = total+n, fmt.Sprintf("%s, %d %s", states, n, state)
		}
	}
	fmt.Fprintf(&b, "%s%s%s\n\n", countGroups(total), ofCluster(r.Cluster.Cluster), states)
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ZONE\tPROCESS\tADDRESS\tSTATE\tREPLICAS\tLEADING\tDIRECTORY")
	for _, p := range r.Processes {
		state, role := p.State, "-"
		if p.Retired {
			state += ", retired"
		} else if p.Drained {
			state += ", drained"
		} else if p.NoLeaders {
			state += ", no leaders"
		}
		if p.ID == r.Directory.Leader {
			role = "leader"
		} else if slices.Contains(r.Directory.Voters, p.ID) {
			role = "voter"
		}
		replicas := fmt.Sprint(p.Replicas)
		if p.Missing > 0 {
			replicas = fmt.Sprintf("%d of %d", p.Replicas-p.Missing, p.Replicas)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", cmp.Or(p.Zone, "-"), p.ID, p.Addr, state,
			replicas, p.Leaders, role)
	}
	w.Flush()
	b.WriteByte('\n')
	if moves := r.Repair.Moves; len(moves)+r.Repair.Pending > 0 {
		fmt.Fprintf(&b, "moves: %d under way, %d planned\n", len(moves), r.Repair.Pending)
		writeFirst(&b, moves, describeMove)
	}
	said := func(f adminjson.HostFinding) bool { return strings.Contains(f.Text, r.Repair.Waiting) }
	if r.Repair.Waiting != "" && !slices.ContainsFunc(r.Health.Problems, said) {
		b.WriteString("repair waits: " + r.Repair.Waiting + "\n")
	}
	for _, f := range r.Health.Warnings {
		b.WriteString("warning: " + describeFinding(f) + "\n")
	}
	for _, f := range r.Health.Problems {
		b.WriteString(describeFinding(f) + "\n")
	}
	if r.Health.OK {
		b.WriteString("all groups commit. The weakest " + spareText(r.Health.Spare) +
			"\nno problems found")
	}
	return strings.TrimSuffix(b.String(), "\n")
}

func describeMove(m adminjson.Move) string {
	text := m.Name + ": " + m.Kind
	if m.From != "" {
		text += " from " + string(m.From)
	}
	if m.To != "" {
		text += " to " + string(m.To)
	}
	return strings.TrimSuffix(text+": "+m.Phase, ": ")
}

func describeFinding(f adminjson.HostFinding) string {
	if len(f.Examples) == 0 {
		return f.Finding.String()
	}
	return health.Some(f.Examples, f.Groups) + ": " + f.Finding.String()
}

// clusterGroups is the output of "raftctl groups" for a cluster.
type clusterGroups struct{ adminjson.ClusterGroups }

func listCluster(ctx context.Context, c *clusterClient, f *groupFilter) (clusterGroups, error) {
	query := url.Values{"prefix": {f.prefix}, "state": f.states}
	for name, value := range map[string]string{"leader": f.leader, "member": f.member} {
		if value != "" {
			query.Set(name, value)
		}
	}
	all, err := c.groups(ctx, query)
	all.Groups = slices.DeleteFunc(all.Groups,
		func(g adminjson.ClusterGroup) bool { return f.problems && len(g.Problems) == 0 })
	all.Total = len(all.Groups)
	return clusterGroups{all}, err
}

// String returns a table of the groups.
func (l clusterGroups) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GROUP\tSTATE\tLEADER\tAPPLIED\tVOTERS\tLEARNERS\tID\tPROBLEMS")
	cell := func(ids ...raft.PeerID) string { return cmp.Or(join(ids, ","), "-") }
	for _, g := range l.Groups {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\n", g.Name, g.State, cell(g.Leader), g.Applied,
			cell(g.Voters...), cell(g.Learners...), g.Group, kindsOf(g.Problems))
	}
	w.Flush()
	b.WriteString("\n" + countGroups(l.Total))
	if !l.Quorum {
		b.WriteString("\nwarning: the directory has no quorum, so the list may be out of date")
	}
	return b.String()
}
