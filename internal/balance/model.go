// Package balance decides where the replicas and leaders of many groups belong. It is pure: package
// admin reports what each process has, and package placement carries the steps out.
package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/health"
	"github.com/jraft-go/jraft/raft"
)

// IncomingPriority marks the learner that a move has added. A learner's priority has no other
// effect. So the group's own log records an unfinished move, and a later run can complete or cancel
// it without touching the application's learners. It is stored, and must never change.
const IncomingPriority = 999_999_999

// Process is what one Host reports.
type Process struct {
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster"`
	Addr    string      `json:"addr"` // of its transport
	Zone    string      `json:"zone,omitempty"`
	Managed bool        `json:"managed"` // its application lets replicas be started and deleted
	Groups  []Group     `json:"groups"`  // all that it has a replica of, running or not
}

// Group is a group as one replica sees it. Only the leader's view decides anything.
type Group struct {
	ID      raft.GroupID `json:"group"`
	Leader  raft.PeerID  `json:"leader,omitempty"`
	Term    raft.Term    `json:"term,omitempty"`
	Life    uint64       `json:"life,omitempty,string"`
	Index   raft.Index   `json:"configuration_index,omitempty"`
	Members []Member     `json:"members,omitempty"`
	// Changing: a membership change has begun, and is not committed yet.
	Changing    bool          `json:"changing,omitempty"`
	Problems    []Problem     `json:"problems,omitempty"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
}

// Member is a member of a [Group].
type Member struct {
	ID       raft.PeerID `json:"id"`
	Addr     string      `json:"addr"`
	Priority int         `json:"priority,omitempty"`
	Learner  bool        `json:"learner,omitempty"`
}

// Problem is a problem in the leader's verdict.
type Problem struct {
	Member raft.PeerID `json:"member,omitempty"`
	Kind   string      `json:"kind"`
	Text   string      `json:"text"`
}

// CatchUp is how far a replica that was started has come.
type CatchUp struct {
	// Joined: it has stored and applied the configuration that it was started for.
	Joined bool       `json:"joined"`
	Index  raft.Index `json:"applied"`
	Bytes  int64      `json:"installing_bytes,omitempty"`
	Total  int64      `json:"snapshot_bytes,omitempty"`
}

// Incoming reports whether the member is the target of an unfinished move.
func (m Member) Incoming() bool { return m.Learner && m.Priority == IncomingPriority }

// Member returns the member with that id.
func (g *Group) Member(id raft.PeerID) (Member, bool) {
	if i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return g.Members[i], true
	}
	return Member{}, false
}

// Has reports whether id is a member, other than an incoming one.
func (g *Group) Has(id raft.PeerID) bool {
	m, ok := g.Member(id)
	return ok && !m.Incoming()
}

// Voters returns the members that have a vote.
func (g *Group) Voters() []Member {
	return filter(g.Members, func(m Member) bool { return !m.Learner })
}

// Incoming returns the target of the unfinished move, if there is one.
func (g *Group) Incoming() raft.PeerID {
	if i := slices.IndexFunc(g.Members, Member.Incoming); i >= 0 {
		return g.Members[i].ID
	}
	return ""
}

// Down reports whether the leader does not hear the member.
func (g *Group) Down(id raft.PeerID) bool {
	return slices.ContainsFunc(g.Problems, func(p Problem) bool {
		return p.Member == id && (p.Kind == health.Silent || p.Kind == health.Unreachable)
	})
}

// ErrUnsettled marks an objection that usually passes within moments.
var ErrUnsettled = errors.New("the group has not settled")

// CheckHealth returns why the group should be left alone, or nil. It ignores the problems of the
// member that is to leave, and of learners.
func (g *Group) CheckHealth(leaving raft.PeerID) error {
	counts := func(id raft.PeerID) bool {
		m, ok := g.Member(id)
		// Replacing a voter that is down can only help, even if others are down as well.
		return id == "" || ok && id != leaving && !m.Learner && !g.Down(leaving)
	}
	var unsettled error
	for _, p := range g.Problems {
		text := p.Text
		if p.Member != "" {
			text = string(p.Member) + ": " + text
		}
		switch {
		case !counts(p.Member):
		case p.Kind == health.Changing || p.Kind == health.Behind:
			unsettled = fmt.Errorf("%w: %s", ErrUnsettled, text)
		default:
			return fmt.Errorf("the group is unhealthy: %s", text)
		}
	}
	if i := slices.IndexFunc(g.Unconfirmed, counts); i >= 0 {
		return fmt.Errorf("%w: %s was not seen to work yet", ErrUnsettled, g.Unconfirmed[i])
	}
	return unsettled
}

// ErrBehind is the objection to a new replica that works, and has not caught up yet.
var ErrBehind = errors.New("the new replica is catching up")

// CheckTarget returns why a new replica should not replace a member yet, or nil.
func (g *Group) CheckTarget(id raft.PeerID) (err error) {
	for _, p := range filter(g.Problems, func(p Problem) bool { return p.Member == id }) {
		if p.Kind != health.Behind {
			return fmt.Errorf("%w: %s: %s", ErrUnsettled, id, p.Text)
		}
		err = fmt.Errorf("%w: %s", ErrBehind, p.Text)
	}
	return err
}

// Cluster is the processes that have answered.
type Cluster map[raft.PeerID]*Process

// neighbors counts the voters, apart from leaving, that are in the zone of a process.
func (c Cluster) neighbors(g *Group, of, leaving raft.PeerID) (n int) {
	if c[of] == nil || c[of].Zone == "" {
		return 0
	}
	for _, m := range g.Members {
		if p := c[m.ID]; p != nil && !m.Learner && m.ID != leaving && p.Zone == c[of].Zone {
			n++
		}
	}
	return n
}

// The objections to a move. They are fixed values because the planner meets millions of them.
var (
	errNoSource  = errors.New("the source is not a member")
	errNoTarget  = errors.New("the target is not among the processes that answer")
	errIsMember  = errors.New("the target is a member already")
	errUnmanaged = errors.New("the target takes no replicas: it does not use admin.WithReplicas")
	errZone      = errors.New("the move would put more of the voters into one zone")
)

// CheckMove returns why a replica does not belong on the target, or nil. The planner asks, and the
// executor asks again before each change.
func (c Cluster) CheckMove(g *Group, from, to raft.PeerID) error {
	source, _ := g.Member(from)
	if !g.Has(from) {
		return errNoSource
	}
	if err := c.CheckAdd(g, to); err != nil {
		return err
	}
	if !source.Learner && !g.Down(from) && c.neighbors(g, to, from) > c.neighbors(g, from, from) {
		return errZone
	}
	return nil
}

// CheckAdd returns why a process can't get a replica of the group, or nil.
func (c Cluster) CheckAdd(g *Group, to raft.PeerID) error {
	switch {
	case g.Has(to):
		return errIsMember
	case c[to] == nil:
		return errNoTarget
	case !c[to].Managed:
		return errUnmanaged
	}
	return nil
}
