package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

// clusterReport is the output of "raftctl members" for a cluster.
type clusterReport struct{ adminjson.Cluster }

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
		b.WriteString("warning: " + remote.DescribeFinding(f) + "\n")
	}
	for _, f := range r.Health.Problems {
		b.WriteString(remote.DescribeFinding(f) + "\n")
	}
	if r.Health.OK {
		b.WriteString("all groups commit. The weakest " + remote.SpareText(r.Health.Spare) +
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
