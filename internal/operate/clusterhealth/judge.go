package clusterhealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/raft"
)

// These are the kinds of cluster-level problems and warnings. They appear in labels and JSON, so they must never
// change.
const (
	kindDirectory = "directory"
	kindPaused    = "paused"
	kindWaiting   = "repair-waiting"
	kindFewVoters = health.FewVoters
	kindOneZone   = "one-zone"
	kindSettings  = "settings"
	kindCrashing  = "crashing"
	kindRestarts  = "restarts"
	kindRetired   = "retired"
)

// States lists the states of a cluster's groups, from the best to the worst.
var States = []string{
	health.OK, adminjson.Creating, adminjson.Deleting, adminjson.Unlisted,
	health.Unconfirmed, health.Degraded, health.Unavailable,
}

// CheckStates returns an error if a name is not one of [States].
func CheckStates(names []string) error {
	for _, name := range names {
		if !slices.Contains(States, name) {
			return fmt.Errorf("there is no state %q, only %s", name, strings.Join(States, ", "))
		}
	}
	return nil
}

// facts is the data from which a cluster's health is computed.
type facts struct {
	id      raft.PeerID
	cluster string
	time    time.Time
	// intent is the cluster's desired state. Its list of processes always includes this process.
	intent Intent
	// quorum is true if the Raft group that stores the cluster's desired state has confirmed that f.intent is current.
	quorum bool
	// unjoined is true if the cluster's directory does not list this process.
	unjoined bool
	// starting says why this process can't join or bootstrap the cluster yet. It is empty once any process is
	// registered.
	starting string

	stray   func(raft.GroupID) (name string, deleted bool)
	reports map[raft.PeerID]*report
	silent  map[raft.PeerID]error // the processes without a report, and why
}

func (f *facts) process(id raft.PeerID) (adminjson.ClusterProcess, bool) {
	for _, p := range f.intent.Processes {
		if p.ID == id {
			return p, true
		}
	}
	return adminjson.ClusterProcess{}, false
}

// View is the state and health of a cluster's processes and groups at one moment.
type View struct {
	adminjson.Cluster
	Groups []adminjson.ClusterGroup // sorted by name and ID
	// unlisted holds the leader's report for each group that is missing from the cluster's directory.
	unlisted map[raft.GroupID]adminjson.GroupRow
}

type viewBuilder struct {
	*facts
	View
	status    RepairStatus
	processes map[raft.PeerID]*adminjson.ClusterProcess
	// activeProcesses counts the processes, except those marked to give up their replicas.
	activeProcesses int
	// zones holds the zones of all processes, except those marked to give up their replicas.
	zones map[string]bool
}

func judge(f *facts) *View {
	j := &viewBuilder{facts: f, zones: map[string]bool{},
		processes: map[raft.PeerID]*adminjson.ClusterProcess{}}
	j.unlisted = map[raft.GroupID]adminjson.GroupRow{}
	j.Cluster = adminjson.Cluster{ID: f.id, Cluster: f.cluster, Time: f.time,
		Replicas: f.intent.Replicas, Health: adminjson.ClusterHealth{Groups: map[string]int{}}}
	for _, state := range States {
		j.Health.Groups[state] = 0
	}
	// Use the repair status with the highest term, because a deposed leader may still report a stale one.
	var term raft.Term
	for _, r := range f.reports {
		if r.RepairStatus != nil && r.Directory != nil && r.Directory.Term > term {
			j.status, term = *r.RepairStatus, r.Directory.Term
		}
	}
	j.listProcesses()
	j.judgeDirectory()
	j.judgeGroups()
	j.judgeProcesses()
	j.judgeRefusedQueries()
	j.judgeRepair()
	j.judgeKept()
	j.judgeWayBack()
	j.sumUpGroups()
	j.Health.OK = len(j.Health.Problems) == 0
	return new(j.View) // copy the View, so that the reports can be freed
}

func (j *viewBuilder) problem(id raft.PeerID, kind, format string, args ...any) {
	j.Health.Problems = append(j.Health.Problems,
		adminjson.HostFinding{Finding: newFinding(id, kind, format, args...)})
}

func (j *viewBuilder) warn(id raft.PeerID, kind, format string, args ...any) {
	j.Health.Warnings = append(j.Health.Warnings,
		adminjson.HostFinding{Finding: newFinding(id, kind, format, args...)})
}

func newFinding(id raft.PeerID, kind, format string, args ...any) adminjson.Finding {
	return adminjson.Finding{Member: id, Kind: kind, Text: fmt.Sprintf(format, args...)}
}

func (j *viewBuilder) listProcesses() {
	j.Processes = slices.SortedFunc(slices.Values(j.intent.Processes),
		func(a, b adminjson.ClusterProcess) int {
			return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.ID, b.ID))
		})
	for i := range j.Processes {
		p := &j.Processes[i]
		switch r := j.reports[p.ID]; {
		case r == nil && slices.Contains(j.status.Dead, p.ID):
			p.State = adminjson.Dead
		case r == nil:
			p.State = adminjson.Silent
		case r.Fault != "":
			p.State = adminjson.Failed
		default:
			p.State = adminjson.Up
		}
		j.processes[p.ID] = p
		if !p.Drained {
			j.activeProcesses++
			j.zones[zoneOf(p)] = true
		}
	}
}

// zoneOf returns the zone of a process. A process without a zone counts as a zone of its own.
func zoneOf(p *adminjson.ClusterProcess) string { return cmp.Or(p.Zone, "\x00"+string(p.ID)) }

func (j *viewBuilder) judgeDirectory() {
	var replicas []Replica
	for _, p := range j.Processes {
		if r := j.reports[p.ID]; r != nil && r.Directory != nil {
			replicas = append(replicas, Replica{On: p.ID, GroupRow: r.Directory})
		}
	}
	var g adminjson.ClusterGroup
	leader := j.judgeReplicas(&g, replicas)
	j.Directory = adminjson.Directory{Quorum: j.quorum, Leader: g.Leader, Voters: g.Voters}
	switch {
	case j.starting != "":
		j.problem("", kindDirectory, "this process has no directory yet: %s", j.starting)
	case !j.quorum:
		j.problem("", kindDirectory, "the directory has no quorum, or %s does not reach it. Groups "+
			"that have a quorum keep serving, but none is created, deleted or repaired, and this report is based on the last "+
			"copy of the directory that %[1]s has. Start a majority of its voters %v", j.id, g.Voters)
	case j.unjoined:
		j.problem(j.id, kindDirectory, "is not in the directory: see its log if that lasts")
	case leader == nil:
		j.problem("", kindDirectory, "the leader of the directory has not answered: ask again")
	default:
		j.Health.Spare = *leader.Spare
		for _, f := range g.Problems {
			// Skip the problems of members whose process did not answer, because judgeProcesses reports those
			// processes.
			if j.silent[f.Member] == nil {
				j.problem(f.Member, kindDirectory, "in the directory: %s", f.Text)
			}
		}
		for _, f := range g.Warnings {
			j.warn(f.Member, f.Kind, "in the directory: %s", f.Text)
		}
	}
}

// judgeProcesses adds the problems and warnings about processes. An unresponsive process is a problem only if it has
// replicas, or votes in the directory group.
func (j *viewBuilder) judgeProcesses() {
	for _, p := range j.Processes {
		if r := j.reports[p.ID]; r != nil && r.Replicas != j.Replicas {
			j.warn(p.ID, kindSettings, "has Replicas (--voters) %d, and %s has %d: give all processes "+
				"the same value, because all groups grow to the value of the directory's leader", r.Replicas, j.id,
				j.Replicas)
		}
		if r := j.reports[p.ID]; r != nil && !p.Drained {
			if err := r.Disk.Check(room.Need{}); err != nil {
				j.warn(p.ID, health.DiskLow, "%v", err)
			}
		}
		needed := p.Replicas > 0 || slices.Contains(j.Directory.Voters, p.ID)
		crashing := slices.Contains(j.status.Crashing, p.ID)
		if !crashing && slices.Contains(j.status.Restarting, p.ID) {
			j.warn(p.ID, kindRestarts, "has restarted often: see its log, and drain it if it keeps crashing")
		}
		switch {
		case crashing && needed:
			j.problem(p.ID, kindCrashing, "keeps crashing, and is to be replaced: see its log")
		case crashing:
			j.warn(p.ID, kindCrashing, "keeps crashing, and gets no replicas: see its log")
		case p.State == adminjson.Up && p.Retired && !needed:
			j.warn(p.ID, kindRetired, "is retired, and still runs: stop it. To use it again, start it "+
				"with an empty directory")
		case p.State == adminjson.Up && j.leftOutOfDirectory(p.ID):
			report := j.warn
			if needed {
				report = j.problem
			}
			report(p.ID, kindDirectory, "the directory was recovered without this process, so it can't rejoin the "+
				"cluster: stop it, move its folder DIR/directory away, and start it")
		case p.State == adminjson.Up:
		case p.State == adminjson.Failed:
			j.problem(p.ID, health.Failed, "the process has failed: %s", j.reports[p.ID].Fault)
		case !needed && p.Retired:
			j.warn(p.ID, health.Silent, "is retired, and does not answer. No group needs it, but its data directory "+
				"may have the last writes of groups that were deleted or replaced since it was retired")
		case !needed:
			j.warn(p.ID, health.Silent, "does not answer, and has no replicas")
		case p.State == adminjson.Dead:
			j.problem(p.ID, health.Silent, "is dead, and its replicas are to be rebuilt elsewhere")
		default:
			j.problem(p.ID, health.Silent, "does not answer: start it, or drain it if it is gone for "+
				"good. The error is: %v", j.silent[p.ID])
		}
	}
}

// leftOutOfDirectory reports whether a forced recovery has excluded a running process's replica of the directory group.
// judgeDirectory ignores such a replica, because the replica is no longer a member.
func (j *viewBuilder) leftOutOfDirectory(id raft.PeerID) bool {
	own := j.reports[id].Directory
	return own != nil && slices.ContainsFunc(own.Problems, func(f adminjson.Finding) bool {
		return f.Member == id && f.Kind == health.Mismatched && strings.Contains(f.Text, "was recovered without")
	})
}

func (j *viewBuilder) judgeRepair() {
	j.Repair = j.status.Repair
	j.Repair.Paused, j.Repair.Moves = j.intent.Paused, append([]adminjson.Move{}, j.Repair.Moves...)
	for i, m := range j.Repair.Moves {
		j.Repair.Moves[i].Name = j.nameOf(m.Group)
	}
	if id, why, ok := strings.Cut(j.Repair.Obstacle, ": "); ok {
		j.Repair.Obstacle = j.nameOf(id) + ": " + why
	}
	switch {
	case j.Repair.Paused:
		j.Repair.Waiting = ""
		j.warn("", kindPaused, "repair and balancing are paused: raftctl resume ends that")
	case j.starting != "": // no process has joined yet, so there is nothing to repair
	case !j.quorum:
		j.Repair.Waiting = "the directory has no quorum"
	case j.status.Partitioned:
		j.problem("", kindWaiting, "repair waits: %s", j.Repair.Waiting)
	case j.Repair.Obstacle != "":
		j.warn("", kindWaiting, "repair has met an obstacle: %s", j.Repair.Obstacle)
	}
}

// nameOf returns the name of the group with the given ID, or id itself if there is no such group.
func (j *viewBuilder) nameOf(id string) string {
	for _, g := range j.Groups {
		if string(g.Group) == id {
			return g.Name
		}
	}
	return id
}

// sumUpGroups counts the groups by state, and merges identical problems and warnings across groups.
func (j *viewBuilder) sumUpGroups() {
	var problems, warnings health.Tally
	for _, g := range j.Groups {
		j.Health.Groups[g.State]++
		for _, f := range g.Problems {
			problems.Add(raft.GroupID(g.Name), health.Finding(f))
		}
		for _, f := range g.Warnings {
			warnings.Add(raft.GroupID(g.Name), health.Finding(f))
		}
	}
	add := func(list []adminjson.HostFinding, t *health.Tally) []adminjson.HostFinding {
		for _, s := range t.Summaries() {
			list = append(list, adminjson.HostFinding{
				Finding: adminjson.Finding(s.Finding), Groups: s.Groups, Examples: s.Examples,
			})
		}
		return list
	}
	j.Health.Problems = add(j.Health.Problems, &problems)
	j.Health.Warnings = add(j.Health.Warnings, &warnings)
}
