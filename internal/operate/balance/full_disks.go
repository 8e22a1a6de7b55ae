package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// All voters store the same log, so their disks tend to fill up together. The group then rejects commands, but still commits
// membership changes. This file lets an operator move such a group to larger disks.

func isDiskFull(p Problem) bool { return p.Kind == health.DiskFull }

func blocksGroup(p Problem) bool { return p.Member == "" && p.Kind == health.Blocked }

// HasFullDisk reports whether the group's leader knows that the disk of a member is full.
func (g *Group) HasFullDisk(id raft.PeerID) bool {
	return slices.ContainsFunc(g.Problems, func(p Problem) bool { return isDiskFull(p) && p.Member == id })
}

// CheckMoveHealth is like [Group.CheckHealth], but ignores full disks. It does so even if the leaving member has room, because
// the first moves of a drain free space on that member's disk.
func (g *Group) CheckMoveHealth(leaving raft.PeerID) error {
	excused := *g
	if slices.ContainsFunc(g.Problems, func(p Problem) bool { return isDiskFull(p) && !g.isLearner(p.Member) }) {
		excused.Problems = filter(g.Problems, func(p Problem) bool { return !isDiskFull(p) && !blocksGroup(p) })
	}
	return excused.CheckHealth(leaving)
}

// DescribeWaitForRoom returns a remark for an error about an unfinished membership change, or "" unless full disks block the group.
// A full voter stores the change only if it has all earlier commands.
func (g *Group) DescribeWaitForRoom() string {
	full := slices.IndexFunc(g.Problems, func(p Problem) bool { return isDiskFull(p) && p.Member != g.Leader && !g.isLearner(p.Member) })
	if full < 0 || !slices.ContainsFunc(g.Problems, blocksGroup) {
		return ""
	}
	return fmt.Sprintf("; if that lasts, the change waits for %s, whose disk is too full for an earlier command: "+
		"make room there, or move its data directory to a larger disk", g.Problems[full].Member)
}

func (g *Group) isLearner(id raft.PeerID) bool {
	m, _ := g.Member(id)
	return m.Learner
}

// checkHealth returns an error if g is too unhealthy for this plan. Full disks are no obstacle to a move that an operator has
// asked for. They do stop an automatic move of a running replica, which could spread the data that has filled them.
func (p *planner) checkHealth(g *group, leaving raft.PeerID) error {
	err := g.CheckHealth(leaving)
	if err == nil || errors.Is(err, ErrUnsettled) || (!p.movesOnRequest && !p.drainsFullGroup(g, leaving) && !p.replacesDownVoter(g, leaving)) {
		return err
	}
	g.rejectsTransfers = true
	return g.CheckMoveHealth(leaving)
}

// replacesDownVoter reports whether a cluster's repair would only give g back a voter that it has lost. It is false if the leader
// has a problem besides its disk, because state machines that hang on one command also end up reporting full disks.
func (p *planner) replacesDownVoter(g *group, leaving raft.PeerID) bool {
	return p.inCluster && g.Down(leaving) && !g.isLearner(leaving) && !slices.ContainsFunc(g.Problems, func(f Problem) bool {
		return f.Member == g.Leader && Breaks(f.Kind) && !isDiskFull(f)
	})
}

// drainsFullGroup reports whether an operator's drain of a cluster's process needs this member to leave g. The drain counts if
// that process is full, or g rejects commands. In any other group with a full disk, the cluster replaces the full replica first.
func (p *planner) drainsFullGroup(g *group, leaving raft.PeerID) bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool {
		// A voter that is down must leave before any other member can.
		if _, drained := p.states[m.ID]; !drained || m.Incoming() || (m.ID != leaving && !g.Down(leaving)) {
			return false
		}
		return slices.ContainsFunc(g.Problems, func(f Problem) bool {
			return blocksGroup(f) || (isDiskFull(f) && f.Member == m.ID)
		})
	})
}
