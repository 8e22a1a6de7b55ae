package report

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

// hostsReport is the output of "raftctl members" for processes that run many groups.
type hostsReport struct {
	At       time.Time         `json:"time"`
	Hosts    []*remote.Host    `json:"processes"`
	Silent   map[string]string `json:"silent"`
	States   map[string]int    `json:"groups"` // how many groups are in each state
	Problems []string          `json:"problems"`
	Warnings []string          `json:"warnings,omitempty"`

	view *remote.View
}

func newHostsReport(v *remote.View) *hostsReport {
	r := &hostsReport{At: v.At, Hosts: v.Hosts, Silent: v.Silent, States: map[string]int{},
		Problems: remote.Examination{View: v}.Problems(), view: v}
	for _, g := range v.Groups {
		r.States[g.State]++
	}
	r.Warnings = v.Tally(func(g *remote.HostedGroup) []remote.Finding { return g.Warnings })
	return r
}

// String returns a table of the processes, and what is wrong.
func (r *hostsReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s", cli.CountGroups(len(r.view.Groups)), cli.OfCluster(r.Hosts[0].Cluster))
	for _, state := range health.States {
		if n := r.States[state]; n > 0 {
			fmt.Fprintf(&b, ", %d %s", n, state)
		}
	}
	b.WriteString("\n\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PROCESS\tADDRESS\tRUNNING\tLEADING\tSLEEPING\tLEADERLESS\tFAILED\tUNSTARTED")
	for _, h := range r.Hosts {
		n := h.Groups
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", h.ID, h.Addr, n.Running, n.Leading,
			n.Sleeping, n.Leaderless, n.Failed, n.Unstarted)
	}
	for _, id := range r.view.Unasked() {
		fmt.Fprintln(w, string(id)+strings.Repeat("\t-", 7))
	}
	w.Flush()
	for _, h := range r.Hosts {
		if h.Retired {
			fmt.Fprintf(&b, "\n%s is retired: it takes no replicas", h.ID)
		} else if h.Drained {
			fmt.Fprintf(&b, "\n%s is drained: it takes no replicas until a rebalance names it", h.ID)
		}
	}
	for _, line := range r.Warnings {
		b.WriteString("\nwarning: " + line)
	}
	if len(r.Problems) > 0 {
		return b.String() + "\n" + strings.Join(r.Problems, "\n")
	}
	if _, sentence := r.view.Weakest(); sentence != "" {
		b.WriteString("\nall groups commit. " + sentence)
	}
	return b.String() + "\nno problems found"
}
