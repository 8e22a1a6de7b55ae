package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
)

// clusterReport is the output of "raftctl members" for a cluster.
type clusterReport struct{ adminjson.Cluster }

// survey fetches the cluster's health report. If the only problem is that some members' health is still unknown, for
// example after an election, it polls for up to confirmTime.
func (c *ClusterClient) survey(ctx context.Context) (clusterReport, error) {
	isFault := func(f adminjson.HostFinding) bool { return f.Kind != health.Unconfirmed }
	for end := time.Now().Add(confirmTime); ; {
		v, err := c.Verdict(ctx)
		if err != nil || v.Health.OK || slices.ContainsFunc(v.Health.Problems, isFault) ||
			time.Now().After(end) || !Sleep(ctx, ConfirmPause) {
			return clusterReport{v}, err
		}
	}
}

// check implements --check. It returns an error unless the cluster is healthy, and every group can tolerate the given
// number of voter failures.
func (r clusterReport) check(spare uint) error {
	switch {
	case !r.Health.OK:
		return cli.Failed(fmt.Errorf("problems found: %d", len(r.Health.Problems)),
			"see the output; raftctl groups --problems lists the groups")
	case uint(max(r.Health.Spare, 0)) < spare:
		return cli.Failed(fmt.Errorf("the weakest group %s", spareText(r.Health.Spare)),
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
	fmt.Fprintf(&b, "%s%s%s\n\n", cli.CountGroups(total), cli.OfCluster(r.Cluster.Cluster), states)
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
		cli.WriteFirst(&b, moves, describeMove)
	}
	said := func(f adminjson.HostFinding) bool { return strings.Contains(f.Text, r.Repair.Waiting) }
	if r.Repair.Waiting != "" && !slices.ContainsFunc(r.Health.Problems, said) {
		b.WriteString("repair waits: " + r.Repair.Waiting + "\n")
	}
	if !r.LastBackup.IsZero() {
		b.WriteString("last scheduled backup: " + r.LastBackup.UTC().Format(time.RFC3339) + "\n")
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
