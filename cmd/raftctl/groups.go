package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// groupFilter selects groups. Its zero value selects all.
type groupFilter struct {
	prefix, leader, member string
	states                 []string
	problems               bool
}

// check returns an error if the filter names an unknown group state.
func (f *groupFilter) check() error {
	return health.CheckStates(slices.DeleteFunc(slices.Clone(f.states),
		func(state string) bool { return slices.Contains(clusterhealth.States, state) }))
}

func (f *groupFilter) passes(g *remote.HostedGroup) bool {
	return strings.HasPrefix(string(g.Group), f.prefix) &&
		(f.leader == "" || string(g.Leader) == f.leader) &&
		(f.member == "" || slices.Contains(g.Members(), raft.PeerID(f.member))) &&
		(f.states == nil || slices.Contains(f.states, g.State)) &&
		(!f.problems || len(g.Problems) > 0)
}

// groupList is the result of raftctl groups.
type groupList struct {
	Groups []listedGroup `json:"groups"`
	// Total is the number of groups before any filter is applied.
	Total  int               `json:"total"`
	Silent map[string]string `json:"silent"`

	noAnswers []string
}

// listedGroup is one row of "raftctl groups". Role is empty, because only a replica has a role. Four fields shadow
// those of GroupRow, so that the JSON includes their zero values.
type listedGroup struct {
	adminjson.GroupRow
	Term    raft.Term     `json:"term"`
	Applied raft.Index    `json:"applied"`
	Index   raft.Index    `json:"configuration_index"`
	Voters  []raft.PeerID `json:"voters"`
}

func listed(g *remote.HostedGroup) listedGroup {
	row := g.GroupRow
	row.Role = ""
	return listedGroup{row, g.Term, g.Applied, g.Index, g.Voters}
}

func (t *tool) groupsCommand() *cobra.Command {
	var filter groupFilter
	c := &cobra.Command{Use: "groups", Short: "List the groups of processes that run many groups",
		Long: `Name the addresses of all processes: only the leader of a group knows how its members are.
No sleeping group is woken. raftctl members --group ID has the details of one.`,
		Args: cobra.NoArgs, Annotations: map[string]string{cli.AllGroups: "true"},
		PreRunE: func(*cobra.Command, []string) error { return filter.check() },
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			if cluster := t.FindCluster(ctx); cluster != nil {
				list, err := listCluster(ctx, cluster, &filter)
				if err != nil {
					return err
				}
				return t.Print(list, list.String())
			}
			v, err := t.LookAtHosts(ctx)
			if err != nil {
				return err
			}
			list := groupList{Groups: []listedGroup{}, Total: len(v.Groups), Silent: v.Silent,
				noAnswers: v.NoAnswers()}
			for _, g := range v.Groups {
				if filter.passes(g) {
					list.Groups = append(list.Groups, listed(g))
				}
			}
			return t.Print(list, list.String())
		})}
	f := c.Flags()
	f.StringVar(&filter.prefix, "prefix", "", "only groups whose ids begin with this `text`")
	f.StringVar(&filter.leader, "leader", "", "only groups that the process with this `id` leads")
	f.StringVar(&filter.member, "member", "", "only groups of which this `id` is a member")
	f.StringSliceVar(&filter.states, "state", nil, "only groups in one of these `states`: "+
		strings.Join(health.States, ", ")+"; in a cluster also creating, deleting, unlisted")
	f.BoolVar(&filter.problems, "problems", false, "only groups that have a problem")
	return c
}

func kindsOf(problems []remote.Finding) string {
	var kinds []string
	for _, f := range problems {
		kinds = append(kinds, strings.TrimPrefix(string(f.Member)+":"+f.Kind, ":"))
	}
	return cmp.Or(strings.Join(slices.Compact(kinds), ","), "-")
}

// String returns a table of the groups.
func (l groupList) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GROUP\tSTATE\tLEADER\tTERM\tAPPLIED\tVOTERS\tLEARNERS\tSLEEPING\tPROBLEMS")
	cell := func(ids ...raft.PeerID) string { return cmp.Or(remote.Join(ids, ","), "-") }
	for i := range l.Groups {
		g, sleeping := &l.Groups[i], "no"
		if g.Sleeping {
			sleeping = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\n", g.Group, g.State, cell(g.Leader),
			g.Term, g.Applied, cell(g.Voters...), cell(g.Learners...), sleeping, kindsOf(g.Problems))
	}
	w.Flush()
	fmt.Fprintf(&b, "\n%d of %s", len(l.Groups), cli.CountGroups(l.Total))
	for _, line := range l.noAnswers {
		b.WriteString("\n" + line)
	}
	return b.String()
}

// clusterGroups is the output of "raftctl groups" for a cluster.
type clusterGroups struct{ adminjson.ClusterGroups }

func listCluster(ctx context.Context, c *remote.ClusterClient, f *groupFilter) (clusterGroups, error) {
	query := url.Values{"prefix": {f.prefix}, "state": f.states}
	for name, value := range map[string]string{"leader": f.leader, "member": f.member} {
		if value != "" {
			query.Set(name, value)
		}
	}
	all, err := c.Groups(ctx, query)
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
	cell := func(ids ...raft.PeerID) string { return cmp.Or(remote.Join(ids, ","), "-") }
	for _, g := range l.Groups {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\n", g.Name, g.State, cell(g.Leader), g.Applied,
			cell(g.Voters...), cell(g.Learners...), g.Group, kindsOf(g.Problems))
	}
	w.Flush()
	b.WriteString("\n" + cli.CountGroups(l.Total))
	if !l.Quorum {
		b.WriteString("\nwarning: the directory has no quorum, so the list may be out of date")
	}
	return b.String()
}
