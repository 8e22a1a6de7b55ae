package stopped

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"text/tabwriter"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// hostDirectory is the result of inspecting the data directory of a node.Host, which stores many groups.
type hostDirectory struct {
	Dir       string       `json:"dir"`
	Cluster   string       `json:"cluster,omitempty"`
	ID        raft.PeerID  `json:"id"`
	LogBytes  int64        `json:"log_bytes"`
	LiveBytes int64        `json:"live_bytes"`
	Groups    []*directory `json:"groups"`
	// Damage describes the corruption of the log that all groups share. If that log is intact, it lists the damage to
	// individual groups instead.
	Damage []damage `json:"damage"`
	Notes  []string `json:"notes,omitempty"`
}

// inspectHost reads the directory of a Host: all groups, or only one.
func inspectHost(dir string, only raft.GroupID, all bool) (*hostDirectory, error) {
	h := &hostDirectory{Dir: dir, Groups: []*directory{}, Damage: []damage{}}
	r, err := datadir.InspectHost(dir, only, all, slog.New(&notes{list: &h.Notes}))
	if err != nil {
		return nil, dirFailure(dir, err)
	}
	h.Cluster, h.ID, h.LogBytes, h.LiveBytes = r.Cluster, r.ID, r.Usage.Bytes, r.Usage.LiveBytes
	for _, g := range r.Groups {
		d := newDirectory(dir, g)
		if g.LogError != nil && r.LogError == nil {
			d.Damage[0].Next = "keep the directory: the other groups need it. A cluster rebuilds the replica by itself. Otherwise have the program call " +
				"Host.Remove and start this group again: its other members bring it up to date"
		}
		h.Groups = append(h.Groups, d)
		for _, f := range d.Damage {
			f.What = fmt.Sprintf("group %s: %s", d.Group, f.What)
			h.Damage = append(h.Damage, f)
		}
	}
	if r.SkippedError != nil && len(h.Damage) == 0 && only == "" {
		h.Damage = []damage{{r.SkippedError.Error(), "nothing: no group needs these entries any more",
			"start the process, and look at the disk"}}
	}
	// A report on one group is printed without that on the process.
	if archived := explainArchive(r.ArchiveErrors); only == "" {
		h.Damage = append(h.Damage, archived...)
	} else if len(h.Groups) > 0 {
		h.Groups[0].Damage = append(h.Groups[0].Damage, archived...)
	}
	if err := r.NoticesError; errors.Is(err, raft.ErrCorrupt) {
		what, next := advice.Split(err)
		h.Damage = append(h.Damage, damage{what, "this process does not start", next})
	} else if err != nil {
		h.Notes = append(h.Notes, err.Error())
	}
	if r.LogError != nil {
		what, _ := advice.Split(r.LogError)
		h.Damage = []damage{{what, "no group of this process starts. raftctl dir export --group gets " +
			"the snapshot of a group that has one", startEmpty}}
		if h.countOnDisk() > 0 {
			h.Damage[0].Costs += fmt.Sprintf(`, and "PROGRAM inspect state %s --group GROUP --backup FILE" a state on disk`, dir)
		}
	}
	return h, nil
}

// inspectDirectoryGroup adds the damage to a cluster process's copy of the directory group, which has a log of its own.
func (h *hostDirectory) inspectDirectoryGroup(all bool) {
	folder := filepath.Join(h.Dir, "directory")
	if !(datadir.Dir{Path: folder}).HasLog() {
		return
	}
	d, err := new(dirTool).inspect(folder, all) // the flags for stores don't apply to this folder
	if err != nil {
		h.Notes = append(h.Notes, err.Error())
		return
	}
	for i, f := range d.Damage {
		if i == 0 && d.report.LogError != nil {
			f.Costs = "this process can't rejoin the cluster, and counts as dead"
			f.Next = "move " + folder + " away, and start the process. If the directory group has no quorum without it, " +
				"see docs/CLUSTER_RUNBOOK.md"
		}
		f.What = "the directory group: " + f.What
		h.Damage = append(h.Damage, f)
	}
}

func (h *hostDirectory) countOnDisk() (n int) {
	for _, d := range h.Groups {
		if d.StateDir != "" {
			n++
		}
	}
	return n
}

// inspectGroup reads the data directory of a member. If dir belongs to a Host, it reads the group that --group names.
func (t *dirTool) inspectGroup(dir string, all bool) (*directory, error) {
	d, err := t.inspectSnapshots(dir, all)
	if err == nil && datadir.CantOpenLog(d.report.LogError) {
		return nil, unopenedFailure(d.report.LogError)
	}
	return d, err
}

// inspectSnapshots is like inspectGroup, but also succeeds if raftctl can't find or open the member's log.
func (t *dirTool) inspectSnapshots(dir string, all bool) (*directory, error) {
	if !datadir.IsHost(dir) {
		d, err := t.inspect(dir, all)
		if err == nil && t.group != "" && d.Group != "" && string(d.Group) != t.group {
			return nil, t.noSuchGroup(dir)
		}
		return d, err
	}
	if t.group == "" {
		return nil, cli.Failed(fmt.Errorf("%s has many groups", dir),
			"name one with --group; raftctl dir status lists them")
	}
	h, err := inspectHost(dir, raft.GroupID(t.group), all)
	switch {
	case err != nil:
		return nil, err
	case len(h.Groups) > 0:
		return h.Groups[0], nil
	case len(h.Damage) > 0:
		f := h.Damage[0]
		return nil, &cli.Failure{Text: f.What, Changed: "no", Next: f.Next, Code: cli.ExitDamage}
	}
	return nil, t.noSuchGroup(dir)
}

func (t *dirTool) noSuchGroup(dir string) error {
	return cli.Failed(fmt.Errorf("%s has no group %q", dir, t.group),
		"correct --group; raftctl dir status lists the groups")
}

// inspectAny inspects a data directory, which may belong to a single member or to a node.Host with many groups.
func (t *dirTool) inspectAny(dir string, all bool) (fmt.Stringer, []damage, error) {
	if t.group == "" && datadir.IsHost(dir) {
		h, err := inspectHost(dir, "", all)
		if err != nil {
			return nil, nil, err
		}
		h.inspectDirectoryGroup(all)
		return h, h.Damage, nil
	}
	d, err := t.inspectGroup(dir, all)
	if err != nil {
		return nil, nil, err
	}
	return d, d.Damage, nil
}

// String formats one line per group. The summary comes last, so that it doesn't scroll away.
func (h *hostDirectory) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GROUP\tTERM\tFIRST\tLAST\tSNAPSHOT\tMEMBERS")
	for _, d := range h.Groups {
		snapshot := "-"
		if len(d.Snapshots) > 0 {
			snapshot = raft.LogID(d.Snapshots[0].Last).String()
		}
		if d.report.LogError != nil {
			fmt.Fprintf(w, "%s\t-\t-\tdamaged\t%s\t-\n", d.Group, snapshot)
			continue
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%v\t%s\t%s\n", d.Group, d.Term, d.First, raft.LogID(d.Last),
			snapshot, d.Members)
	}
	w.Flush()
	fmt.Fprintf(&b, "\n%s\n", h.Dir)
	line := fields(&b)
	line("process", "%s%s, with %s", or(h.ID, "unknown"), cli.OfCluster(h.Cluster),
		cli.CountGroups(len(h.Groups)))
	if h.LogBytes > 0 {
		line("log", "%s, of which the groups need %s", cli.Mebibytes(h.LogBytes), cli.Mebibytes(h.LiveBytes))
	}
	if n := h.countOnDisk(); n > 0 {
		line("state", `on disk for %s, which raftctl can't verify; "PROGRAM inspect state %s --group GROUP >/dev/null" reads all `+
			"records of one", cli.CountGroups(n), h.Dir)
	}
	describeDamage(&b, h.Notes, h.Damage)
	return strings.TrimRight(b.String(), "\n")
}
