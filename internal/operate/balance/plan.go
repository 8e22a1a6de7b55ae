package balance

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/raft"
)

// The kinds of steps. Package placement documents them.
const (
	StepMove     = "move"
	StepAdd      = "add"
	StepTransfer = "transfer"
	StepStart    = "start"
	StepCancel   = "cancel"
	StepDelete   = "delete"
	StepAddress  = "address"

	// These steps need no leader.
	StepDeleteGroup = "delete-group"
	StepPurge       = "purge"
	// StepRemove removes a voter before its replacement has joined. Only automatic repair uses it; see planner.replace.
	StepRemove = "remove"
	StepLocate = "locate"

	// These kinds of plan steps change a whole process, so Step.Group is empty.
	StepDrain   = "drain"
	StepRetire  = "retire"
	StepResume  = "resume"
	StepConfirm = "confirm"
)

// Step is one change of one group, or of a process.
type Step struct {
	Kind     string
	Group    raft.GroupID
	From, To raft.PeerID
	Voters   int
	// AnyTo is true if the planner, not the operator, chose the target process. Another target may then be used if this
	// one fails.
	AnyTo bool
	Life  uint64
}

// Skip is a group that a plan leaves alone.
type Skip struct {
	Group  raft.GroupID
	Reason string
}

// Load counts the replicas and leaders of a process before and after a plan.
type Load struct {
	ID                          raft.PeerID
	Replicas, Leaders           int
	ReplicasAfter, LeadersAfter int
}

// Plan is the result of planning. The steps of each group are in order. A plan depends only on the processes' reports,
// so operators who get the same reports make the same plan.
type Plan struct {
	Steps   []Step
	Skipped []Skip
	Loads   []Load
	// Repairs is true if some step replaces a failed voter or adds a missing one; see [Cluster.Repair].
	Repairs bool
}

// Rebalance plans to spread leaders evenly over the processes. If replicas is true, it first spreads replicas over
// zones and processes, and returns temporarily emptied processes to service.
func (c Cluster) Rebalance(replicas bool) Plan {
	p := c.newPlanner()
	groups := p.changeable(p.groups, "")
	if replicas {
		for _, id := range p.ids {
			p.resume(id)
		}
		for _, g := range p.groups {
			p.reserveRefills(g)
		}
		p.spreadZones(groups)
		p.spreadReplicas(groups)
		for _, g := range p.groups {
			p.locate(g)
			p.readdress(g)
			p.planCleanup(g, "")
		}
		p.purge("")
	}
	p.spreadLeaders(groups, "")
	return p.plan()
}

// DrainLeaders plans a leadership transfer for every group that the process leads.
func (c Cluster) DrainLeaders(id raft.PeerID) Plan {
	p := c.newPlanner()
	p.spreadLeaders(p.changeable(filter(p.groups, func(g *group) bool { return g.Leader == id }), id), id)
	return p.plan()
}

// Replicate plans to add voters to each group that has fewer than the given number.
func (c Cluster) Replicate(voters int) Plan {
	p := c.newPlanner()
	short := func(g *group) bool { return len(g.Voters()) < voters }
	for _, g := range p.changeable(filter(p.groups, short), "") {
		p.grow(g, voters)
	}
	return p.plan()
}

func (p *planner) grow(g *group, voters int) {
	for len(g.Voters()) < voters && g.skipped == nil {
		if to, ok := p.choose(g, ""); ok {
			p.join(g, Member{ID: to})
			g.steps = append(g.steps,
				Step{Kind: StepAdd, Group: g.ID, To: to, Voters: voters, AnyTo: true})
		}
	}
}

// Move plans to move a group's replica to another process, or to finish an interrupted move.
func (c Cluster) Move(id raft.GroupID, from, to raft.PeerID) (Plan, error) {
	p := c.newPlanner()
	p.movesOnRequest = true
	g := p.find(id)
	if g == nil {
		return Plan{}, ErrNoGroup
	}
	groups := []*group{g}
	if len(p.changeable(groups, from)) == 0 {
		return Plan{}, g.skipped
	}
	if moved := !g.Has(from) && g.Has(to); !moved {
		p.resume(to)
		if err := cmp.Or(p.CheckMove(&g.Group, from, to), p.checkRoom(g, to)); err != nil {
			return Plan{}, p.explain(g, to, err)
		}
		p.move(g, from, to)
		g.steps[len(g.steps)-1].AnyTo = false
	}
	p.planCleanup(g, from)
	if g.Leader == "" {
		p.spreadLeaders(groups, from)
	}
	return p.plan(), nil
}

// group is a group as it will be after the steps that are planned so far.
type group struct {
	Group
	// led is true if the embedded Group was reported by the group's leader.
	led   bool
	views views
	// forked is true if the replicas form separate groups with the same ID, for example after a second bootstrap; see
	// views.split.
	forked         bool
	originalLeader raft.PeerID
	// displaced is true if the plan moves the leader's replica to another process, so the next leader is unpredictable.
	displaced bool
	holders   []raft.PeerID // the processes that have a replica, members or not
	steps     []Step
	skipped   error
	// reserved lists the processes against whose room a new replica of the group is counted already.
	reserved []raft.PeerID
	// rejectsTransfers is true if the group is too unhealthy for a step that only balances leaders.
	rejectsTransfers bool
}

// membersKnown reports whether the member list is reliable: the leader has reported it, no membership change is in
// progress, and the replicas have not forked into separate groups.
func (g *group) membersKnown() bool { return g.led && !g.Changing && !g.forked }

func (g *group) add(kind string, from, to raft.PeerID) {
	g.steps = append(g.steps, Step{Kind: kind, Group: g.ID, From: from, To: to})
}

type planner struct {
	Cluster
	// ids lists the processes in sorted order.
	ids               []raft.PeerID
	groups            []*group // sorted by ID
	replicas, leaders map[raft.PeerID]int
	stored            map[raft.PeerID]int // the peak number of replicas on each process while the plan runs
	loads             []Load
	// disks has each process's disk as it will be once the planned replicas have arrived.
	disks map[raft.PeerID]*room.Disk
	// initialSteps come first in the plan, before the per-group steps.
	initialSteps   []Step
	staleAddresses map[address]bool
	// deleted holds the steps that erase leftover replicas of deleted groups.
	deleted []Step
	// inCluster is true if package cluster requested the plan, and false if an operator did. It mainly affects the
	// advice in error messages.
	inCluster bool
	// movesOnRequest is true if an operator has asked to move replicas off a certain process.
	movesOnRequest bool

	// noLeaders lists the processes that should not lead any group, by request or because they are being emptied.
	noLeaders []raft.PeerID
	// slow holds the processes that any group has found slow. Sleeping groups measure nothing, so it applies to all groups.
	slow map[raft.PeerID]bool
	// full is [Goal.Full].
	full []raft.PeerID
	// givenUp is [Goal.GivenUp].
	givenUp map[raft.GroupID]raft.PeerID
	// states is [Goal.States]. Unlike Process.State, it also covers the processes that don't answer.
	states map[raft.PeerID]notice.State
}

func (c Cluster) newPlanner() *planner {
	p := &planner{Cluster: maps.Clone(c), ids: slices.Sorted(maps.Keys(c)),
		replicas: map[raft.PeerID]int{}, leaders: map[raft.PeerID]int{}, stored: map[raft.PeerID]int{},
		slow: map[raft.PeerID]bool{}, disks: map[raft.PeerID]*room.Disk{}}
	byID, notices := map[raft.GroupID]*group{}, c.Notices()
	for _, id := range p.ids {
		p.replicas[id], p.stored[id], p.disks[id] = 0, len(c[id].Groups), c[id].Disk
		for i, view := range c[id].Groups {
			if notices.Deleted(view.ID, view.Life) {
				p.deleted = append(p.deleted, Step{Kind: StepPurge, Group: view.ID, From: id, Life: view.Life})
				continue
			}
			g := byID[view.ID]
			if g == nil {
				g = &group{Group: view, views: views{}}
				byID[view.ID], p.groups = g, append(p.groups, g)
			}
			g.holders = append(g.holders, id)
			g.views[id] = &c[id].Groups[i]
			leads := view.Leader == id
			if (leads && (!g.led || view.Term > g.Term)) || (!g.led && view.Index > g.Index) {
				g.Group, g.led = view, leads
			}
		}
	}
	slices.SortFunc(p.groups, func(a, b *group) int { return cmp.Compare(a.ID, b.ID) })
	for _, g := range p.groups {
		g.Members, g.originalLeader = slices.Clone(g.Members), g.Leader
		g.forked = g.views.split()
		for _, id := range g.holders {
			g.Bytes = max(g.Bytes, g.views[id].Bytes)
		}
		// The target of an unfinished move has made the reservation itself. The move goes on unless it can't end.
		if id := g.Incoming(); g.views[id] != nil && (p.disks[id] == nil || p.disks[id].Free > 0) {
			g.reserved = append(g.reserved, id)
		}
		p.leaders[g.Leader]++
		for _, id := range g.Slow {
			p.slow[id] = true
		}
		for _, m := range g.Members {
			if !m.Incoming() {
				p.replicas[m.ID]++
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.replicas)) {
		p.loads = append(p.loads, Load{ID: id, Replicas: p.replicas[id], Leaders: p.leaders[id]})
	}
	p.findStaleAddresses()
	return p
}

var errForked = errors.New("its replicas belong to different groups of the same name: stop the " +
	"side with the wrong data")

// ErrWitness is the reason for skipping a group that has a witness.
var ErrWitness = errors.New("it has a witness, and placement moves only full members: " +
	"replace the witness with one, or change this group's members by hand")

// changeable returns the groups that the plan may change, and records why the others are skipped. It ignores transient
// problems ([ErrUnsettled]), which are waited out when the plan runs.
func (p *planner) changeable(groups []*group, leaving raft.PeerID) []*group {
	return filter(groups, func(g *group) bool {
		lost := filter(p.missing(g), func(id raft.PeerID) bool { return id != leaving })
		moved := filter(p.moved(g), func(id raft.PeerID) bool { return id != leaving && g.Down(id) })
		switch err := p.checkHealth(g, leaving); {
		case g.forked:
			g.skipped = errForked
		case g.HasWitness():
			g.skipped = ErrWitness
		case g.Leader != "" && p.Cluster[g.Leader] == nil:
			g.skipped = fmt.Errorf("its leader %s is not among the processes that answer", g.Leader)
		case !g.led && !p.inCluster && p.majorityLacksReplica(g):
			g.skipped = fmt.Errorf("it has no leader, and most of its voters have no replica. If it was "+
				"meant to be deleted, run raftctl delete-group %s; otherwise it has lost its majority", g.ID)
		case !g.led && g.failure() != nil:
			g.skipped = g.failure()
		case !g.led:
			g.skipped = errors.New("it has no leader")
		case g.Changing:
			g.skipped = errors.New("its members are being changed" + g.DescribeWaitForRoom())
		case len(lost) > 0:
			g.skipped = fmt.Errorf("%s has lost its replica, which a rebalance starts first", lost[0])
		case len(moved) > 0 && err != nil:
			g.skipped = fmt.Errorf("%s has a new address, which a rebalance stores first", moved[0])
		case !errors.Is(err, ErrUnsettled):
			g.skipped = err
		}
		return g.skipped == nil
	})
}

// planCleanup plans to clean up after interrupted replica moves and lost disks. A non-empty process ID limits the
// cleanup to that process.
func (p *planner) planCleanup(g *group, only raft.PeerID) {
	if !g.membersKnown() {
		return
	}
	if id := g.Incoming(); id != "" && (only == "" || id == only) {
		p.cancel(g)
	}
	for i, m := range g.Members {
		if m.Marked() && (only == "" || m.ID == only) {
			g.add(StepCancel, "", m.ID)
			g.Members[i].Priority = 0
		}
	}
	for _, id := range g.holders {
		switch _, member := g.Member(id); {
		case member || !p.Cluster[id].Managed || (only != "" && id != only):
		case g.otherSide(g.views[id]):
			g.skipped = cmp.Or(g.skipped, fmt.Errorf("%s keeps %w", id, ErrOtherSide))
		default:
			g.add(StepDelete, id, "")
		}
	}
	var shortage error
	for _, id := range p.missing(g) {
		if only == "" && p.Cluster[id].Managed && !p.Cluster[id].drainedOrRetired() {
			if err := p.reserveRefill(g, id); err != nil {
				shortage = err
			} else {
				g.add(StepStart, "", id)
			}
			g.skipped = shortage
		}
	}
}

// missing returns the members of g whose process is reachable but stores no replica of g.
func (p *planner) missing(g *group) (ids []raft.PeerID) {
	for _, m := range g.Members {
		if !m.Incoming() && p.Cluster[m.ID] != nil && !slices.Contains(g.holders, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (p *planner) plan() Plan {
	plan := Plan{Steps: p.initialSteps, Loads: p.loads}
	for _, g := range p.groups {
		plan.Steps = append(plan.Steps, g.steps...)
		if g.skipped != nil {
			plan.Skipped = append(plan.Skipped, Skip{g.ID, g.skipped.Error()})
		}
	}
	for i := range plan.Loads {
		l := &plan.Loads[i]
		l.ReplicasAfter, l.LeadersAfter = p.replicas[l.ID], p.leaders[l.ID]
	}
	return plan
}

// ascending returns the processes, those with the lowest count first.
func (p *planner) ascending(count map[raft.PeerID]int) []raft.PeerID {
	return slices.SortedStableFunc(slices.Values(p.ids),
		func(a, b raft.PeerID) int { return count[a] - count[b] })
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}
