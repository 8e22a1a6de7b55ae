package stopped

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// apply performs the forced recovery in the surviving member's data directory, and returns the new configuration. The
// directory may belong to a single member, or to a Host with many groups.
func (r *recovery) apply(dryRun bool) (raft.Configuration, error) {
	switch g := r.survivor.Group; {
	case datadir.IsHost(r.Dir):
		next, err := datadir.RecoverHost(r.Dir, map[raft.GroupID][]raft.Peer{g: r.voters}, dryRun)
		return next[g], err
	case r.witness != nil:
		return r.survivor.source().Recover(new(r.witness.source()), r.voters, dryRun)
	}
	return r.survivor.source().Recover(nil, r.voters, dryRun)
}

// hostRecovery is a forced recovery of processes that each run many groups. It has a [recovery] for every group that
// has lost its majority.
type hostRecovery struct {
	Changed   bool                       `json:"changed"`
	Recovered map[raft.GroupID]*recovery `json:"recovered"`
	Intact    []raft.GroupID             `json:"intact"` // the groups that have a majority, and are left alone
	Stuck     map[raft.GroupID]string    `json:"stuck"`  // the groups that can't be recovered, and why
	// Lost lists the processes that were members of the recovered groups, and are assumed to be gone for good.
	Lost []string `json:"lost"`

	hosts []*hostDirectory
}

func (t *dirTool) recoverHosts(ctx context.Context, dirs, except []string, yes bool) error {
	r := &hostRecovery{Recovered: map[raft.GroupID]*recovery{}, Stuck: map[raft.GroupID]string{}}
	for _, dir := range dirs {
		if err := r.read(dir); err != nil {
			return err
		}
	}
	if err := r.decide(except); err != nil {
		return err
	}
	if len(r.Recovered)+len(r.Stuck) == 0 {
		next := "start them: the groups continue, and nothing is lost"
		if r.isCluster() {
			next = "go on as docs/CLUSTER_RUNBOOK.md says: these groups continue, but the directory group may have " +
				"lost its quorum, and other groups all their replicas"
		}
		return cli.Failed(errors.New("there is no need to recover: these processes are a majority of each "+
			"of their groups"), next)
	}
	if err := t.refuseIfRunning(ctx, r); err != nil {
		return err
	}
	if err := r.apply(true); err != nil {
		return err
	}
	r.Changed = yes && len(r.Recovered) > 0
	if r.Changed {
		if err := r.apply(false); err != nil {
			return &cli.Failure{Text: err.Error(), Changed: "maybe", Code: cli.ExitUnknown,
				Next: "repeat the command: it leaves groups alone that are recovered already"}
		}
	}
	if err := t.output.Print(r, r.String()); err != nil || len(r.Stuck) == 0 {
		return err
	}
	f := &cli.Failure{Text: "can't recover " + cli.CountGroups(len(r.Stuck)), Changed: "no", Code: cli.ExitDamage,
		Next: "run this command with --group for each, or restore them from a backup"}
	if r.Changed {
		f.Changed = "yes"
	}
	return f
}

// isCluster reports whether the processes belong to a cluster, and so have a copy of its directory group.
func (r *hostRecovery) isCluster() bool {
	_, err := os.Stat(filepath.Join(r.hosts[0].Dir, "directory"))
	return err == nil
}

func (r *hostRecovery) read(dir string) error {
	if !datadir.IsHost(dir) {
		return cli.Failed(fmt.Errorf("%s is not the directory of a Host", dir),
			"correct the path. If it belongs to a single member, name its group with --group")
	}
	h, err := inspectHost(dir, "", false)
	if err != nil {
		return err
	}
	if h.LogBytes == 0 && len(h.Damage) > 0 {
		return &cli.Failure{Text: h.Damage[0].What, Changed: "no", Code: cli.ExitDamage,
			Next: "leave out " + dir + ": that process is lost as well"}
	}
	for _, other := range r.hosts {
		if other.Cluster != h.Cluster || other.ID == h.ID {
			return cli.Failed(fmt.Errorf("%s belongs to process %s%s, but %s to process %s%s", dir, h.ID,
				cli.OfCluster(h.Cluster), other.Dir, other.ID, cli.OfCluster(other.Cluster)),
				"name one directory for each surviving process of one cluster")
		}
	}
	r.hosts = append(r.hosts, h)
	return nil
}

func (r *hostRecovery) decide(except []string) error {
	replicas, survives := map[raft.GroupID][]*directory{}, map[string]bool{}
	for _, h := range r.hosts {
		survives[string(h.ID)] = true
		for _, d := range h.Groups {
			replicas[d.Group] = append(replicas[d.Group], d)
		}
	}
	groups, err := cli.Without(slices.Sorted(maps.Keys(replicas)), except)
	if err != nil {
		return err
	}
	for _, g := range groups {
		one := &recovery{Directories: replicas[g]}
		if err := one.checkSameGroup(); err != nil {
			// The replicas belong to different groups. Recover nothing, because the operator may have given a wrong
			// data directory.
			return cli.Failed(fmt.Errorf("group %s: %w", g, err), "name only directories that ran together. "+
				"If they did, leave the group out with --except, and recover it with --group")
		}
		mayLead := func(p raft.Peer) bool {
			return p.ID == one.Survivor && p.Priority != raft.NeverLeader
		}
		switch err := one.decide(nil); {
		case one.intact:
			r.Intact = append(r.Intact, g)
		case err != nil:
			r.Stuck[g] = err.Error()
		case !slices.ContainsFunc(one.voters, mayLead):
			r.Stuck[g] = fmt.Sprintf("%s has the longest log, but was removed, has no vote, or may not "+
				"lead", one.Survivor)
		default:
			r.Recovered[g], r.Lost = one, append(r.Lost, one.Lost...)
		}
	}
	slices.Sort(r.Lost)
	r.Lost = slices.DeleteFunc(slices.Compact(r.Lost), func(id string) bool { return survives[id] })
	return nil
}

// refuseIfRunning fails if a running process has a replica of one of the groups to recover. A forced recovery assumes
// that every member is either stopped or gone for good.
func (t *dirTool) refuseIfRunning(ctx context.Context, r *hostRecovery) error {
	c := t.clientForRecovery()
	if c == nil {
		return nil
	}
	v, _ := c.Processes(ctx).LookAtHosts(ctx) // it is fine if no process answers
	t.warnOfUnasked(v.Refusals...)
	for _, h := range v.Hosts {
		for _, g := range h.Rows() {
			if h.Cluster == r.hosts[0].Cluster && r.Recovered[g.Group] != nil && len(g.Voters) > 0 {
				return cli.Failed(fmt.Errorf("%s runs, and has group %s", h.ID, g.Group), "stop it, and name "+
					"its directory, too. To recover a copy that will never reach it, unset "+remote.AddrVariable)
			}
		}
	}
	return nil
}

// lookAtMembers asks the members of d's group for their status, through c's addresses.
func lookAtMembers(ctx context.Context, c *remote.Client, d *directory) *remote.View {
	if datadir.IsHost(d.Dir) {
		c = c.Processes(ctx)
	}
	v, _ := c.ForGroup(d.Group, c.Addrs()).Look(ctx) // it is fine if no member answers
	if len(v.Hosts) == 0 && d.Group == clusterdir.GroupID {
		v, _ = c.Directories().Look(ctx)
	}
	return v
}

// afterDirectoryRecovery replaces the steps for a single group, because a cluster manages the directory group's members.
const afterDirectoryRecovery = `1. If a survivor is no longer a member, move its folder DIR/directory away.
2. Start the survivors with their data directories, and new processes with empty ones.
3. Run raftctl drain ID --retire for each lost process, and go on as docs/CLUSTER_RUNBOOK.md says.
4. Never start a lost process with its old data directory.`

func (r *hostRecovery) apply(dryRun bool) error {
	for _, h := range r.hosts {
		voters := map[raft.GroupID][]raft.Peer{}
		for g, one := range r.Recovered {
			if one.Dir == h.Dir {
				voters[g] = one.voters
			}
		}
		if len(voters) == 0 {
			continue
		}
		next, err := datadir.RecoverHost(h.Dir, voters, dryRun)
		if err != nil {
			return dirFailure(h.Dir, err)
		}
		for g, c := range next {
			c.Index = 0
			r.Recovered[g].Members, r.Recovered[g].Changed = c.String(), !dryRun
		}
	}
	return nil
}

// String describes the planned or completed recovery for the operator, including the next steps.
func (r *hostRecovery) String() string {
	var b strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&b, "\n"+format, args...) }
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GROUP\tLONGEST LOG\tLAST ENTRY\tMEMBERS FROM NOW ON")
	for _, g := range slices.Sorted(maps.Keys(r.Recovered)) {
		one := r.Recovered[g]
		fmt.Fprintf(w, "%s\t%s\t%v\t%s\n", g, one.Survivor, raft.LogID(one.survivor.Last), one.Members)
	}
	w.Flush()
	add("In %s, every acknowledged command after the last entry is lost.",
		cli.CountGroups(len(r.Recovered)))
	if len(r.Intact) > 0 {
		add("Left alone, with a majority: %s.", verdicts.Some(r.Intact, len(r.Intact)))
	}
	for _, g := range slices.Sorted(maps.Keys(r.Stuck)) {
		add("Group %s can't be recovered: %s.", g, r.Stuck[g])
	}
	lost := strings.Join(r.Lost, ", ")
	if lost != "" {
		add("Taken for lost: %s. If one of them has its data, name its directory, too.", lost)
	}
	if !r.Changed {
		add("\nNothing was changed. To do it, repeat the command with --yes.")
		return b.String()
	}
	add("\ndone. What to do next:")
	add("1. Start each of these processes with its directory as it is now.")
	add("2. Check your data. If all replicas of a group were lost, restore it from a backup.")
	if r.isCluster() {
		add("3. Start new processes, with empty directories, and run raftctl drain ID --retire for each")
		add("   lost one. If the cluster's directory has no quorum, recover it too: see docs/CLUSTER_RUNBOOK.md.")
		add("   A drain waits for any group that has lost all replicas: interrupt it, retire the other lost")
		add("   processes, and then restore that group.")
		add("   %s.", clusterdir.RetireDanger)
	} else {
		add("3. Start new processes, with empty directories and new ids. Run raftctl replicate with the")
		add("   former number of voters, and raftctl drain for each lost process that is still a member.")
	}
	if lost != "" {
		add("4. Remove the old directories of %s. Never start a process with one of them.", lost)
	}
	return b.String()
}
