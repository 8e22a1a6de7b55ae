package balance

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// ErrNoGroup is returned when a plan is requested for a group that no process knows.
var ErrNoGroup = errors.New("no process that answers has the group")

// DeleteGroup plans to delete a group permanently, or to finish an interrupted deletion. The first step durably marks
// the group as deleted, so the deletion completes even if later steps fail.
func (c Cluster) DeleteGroup(id raft.GroupID) (Plan, error) {
	p, notices := c.newPlanner(), c.Notices()
	p.deleted = filter(p.deleted, func(s Step) bool { return s.Group == id })
	p.purge("")
	lives, holders := c.lives(id, notices)
	g := p.find(id)
	stands := func(life uint64) bool { return g == nil || !g.hasReplaced(life) }
	switch {
	case len(filter(lives, stands)) > 1 && len(holders) > 0, g != nil && g.forked:
		return Plan{}, errForked
	case len(lives) == 0 && !notices.Names(id):
		return Plan{}, ErrNoGroup
	case len(lives) > 0 && len(holders) == 0:
		if err := p.checkVanished(); err != nil {
			return Plan{}, err
		}
	}
	if g != nil && !g.Tentative {
		// The group's life ID is committed, so no leader can bring back the life ID of a replaced first leader. That ID
		// needs no deletion notice: purging its replica is enough.
		lives = filter(lives, stands)
	}
	for _, life := range lives {
		if err := c.CheckDeletion(id, life, c.TakesDeletions); err != nil {
			return Plan{}, err
		}
		p.initialSteps = append(p.initialSteps, Step{Kind: StepDeleteGroup, Group: id, Life: life})
	}
	for _, holder := range holders {
		if !c[holder].Managed {
			g.skipped = fmt.Errorf("%s does not use admin.WithReplicas, so its replica may stay", holder)
			continue
		}
		p.initialSteps = append(p.initialSteps, Step{Kind: StepPurge, Group: id, From: holder, Life: lives[0]})
	}
	if g != nil {
		p.setLeader(g, "")
		for _, m := range filter(g.Members, func(m Member) bool { return !m.Incoming() }) {
			p.replicas[m.ID]--
		}
	}
	return p.plan(), nil
}

// lives returns the random IDs of all undeleted groups with the given name, and the processes that store their
// replicas. If there are no replicas, it returns the IDs remembered by processes that used to have one.
func (c Cluster) lives(id raft.GroupID, b notice.Board) (lives []uint64, holders []raft.PeerID) {
	var moved []uint64
	for _, p := range slices.Sorted(maps.Keys(c)) {
		own := c[p].view(id)
		switch known := cmp.Or(c[p].Trace, own); {
		case known == nil || b.Deleted(id, known.Life):
		case own != nil:
			lives, holders = append(lives, known.Life), append(holders, p)
		default:
			moved = append(moved, known.Life)
		}
	}
	if len(holders) == 0 {
		lives = moved
	}
	slices.Sort(lives)
	lives = slices.Compact(lives)
	switch {
	case len(lives) == 0 || lives[0] != 0:
		return lives, holders
	case len(lives) == 1:
		return []uint64{notice.NoLife}, holders
	}
	// Drop the ID 0, which comes from a new replica that has not learned its group's random ID yet.
	return lives[1:], holders
}

// checkVanished returns an error if a group that is to be deleted may have moved to processes that have not answered.
// They would miss the deletion, and keep serving the group.
func (p *planner) checkVanished() error {
	for _, l := range p.loads {
		if p.Cluster[l.ID] == nil {
			return fmt.Errorf("it has moved away, and may run on %s, which has not answered: "+
				"name the addresses of all processes, and drain those that are gone for good", l.ID)
		}
	}
	if !slices.ContainsFunc(p.ids, func(q raft.PeerID) bool { return p.Cluster[q].Trace == nil }) {
		return errors.New("it has moved away from all processes that answer: name the addresses of all " +
			"processes. If the others are gone for good, start a new, empty one, and add its address")
	}
	return nil
}

// assignOrphans labels empty leftover replicas with the random ID of the deleted group of the same name, so that they
// get removed. An interrupted move can leave a replica that never learned that ID, and has no peers to ask. Names that
// a new group uses are skipped.
func (c Cluster) assignOrphans(b notice.Board) {
	orphans, used := map[*Group]*Process{}, map[raft.GroupID]bool{}
	for _, p := range c { // order: irrelevant, because the loop only fills maps
		for i := range p.Groups {
			switch view := &p.Groups[i]; {
			case !b.Names(view.ID) || b.Deleted(view.ID, view.Life):
			case view.Empty && view.Life == 0:
				orphans[view] = p
			default:
				used[view.ID] = true
			}
		}
	}
	for view, p := range orphans { // order: irrelevant, because each orphan is updated independently
		if used[view.ID] {
			continue
		}
		named := func(d notice.Deletion) bool { return d.Group == view.ID }
		view.Life = b.Deletions[slices.IndexFunc(b.Deletions, named)].Life
		if p.Trace != nil && p.Trace.ID == view.ID {
			p.Trace.Life = view.Life
		}
	}
}

func (p *Process) view(id raft.GroupID) *Group {
	if i := slices.IndexFunc(p.Groups, func(g Group) bool { return g.ID == id }); i >= 0 {
		return &p.Groups[i]
	}
	return nil
}

func (p *planner) find(id raft.GroupID) *group {
	if i := slices.IndexFunc(p.groups, func(g *group) bool { return g.ID == id }); i >= 0 {
		return p.groups[i]
	}
	return nil
}

// TakesDeletions reports whether the process has answered, and can store a record that a group was deleted.
func (c Cluster) TakesDeletions(id raft.PeerID) bool {
	return c[id] != nil && c[id].Managed
}

// CheckDeletion returns an error if a majority of a group's voters could miss its deletion and keep running. The group
// is identified by its name (id) and its random ID (life).
func (c Cluster) CheckDeletion(id raft.GroupID, life uint64, stores func(raft.PeerID) bool) error {
	const needs = "they must answer, and use admin.WithReplicas"
	if !slices.ContainsFunc(slices.Collect(maps.Keys(c)), stores) {
		return errors.New("no process stores the deletion: " + needs)
	}
	newest := &Group{}
	for _, p := range slices.Sorted(maps.Keys(c)) {
		view := c[p].view(id)
		if view != nil && cmp.Or(view.Life, notice.NoLife) == life && view.Index > newest.Index {
			newest = view
		}
	}
	var others []raft.PeerID
	for _, m := range filter(newest.Voters(), func(m Member) bool { return !stores(m.ID) }) {
		others = append(others, m.ID)
	}
	// Fail if the voters that miss the deletion could form a majority. During a membership change the quorums are
	// unknown here, so assume that any two voters could.
	if 2*len(others) > len(newest.Voters()) || (newest.Changing && len(others) > 1) {
		return fmt.Errorf("the voters %v could go on without the others: %s", others, needs)
	}
	return nil
}

// purge plans to delete the replicas of deleted groups on the given process, or on all processes if the ID is empty.
func (p *planner) purge(only raft.PeerID) {
	p.initialSteps = append(p.initialSteps, filter(p.deleted, func(s Step) bool {
		return p.Cluster[s.From].Managed && (only == "" || s.From == only)
	})...)
}

// majorityLacksReplica reports whether g has no quorum because too many voters report having no replica. Only an
// operator can tell whether that is deliberate or due to lost disks, so the remaining replicas must be kept.
func (p *planner) majorityLacksReplica(g *group) bool {
	lost := p.missing(g)
	voters := g.Voters()
	left := filter(voters, func(m Member) bool { return !slices.Contains(lost, m.ID) })
	return len(voters) > 0 && 2*len(left) <= len(voters)
}
