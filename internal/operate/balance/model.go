// Package balance decides where the replicas and leaders of many groups belong. It is pure: package
// admin reports what each process has, and package placement carries the steps out.
package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// IncomingPriority marks the learner that a move has added.
const IncomingPriority = message.IncomingPriority

// Process is what one Host reports.
type Process struct {
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster"`
	Addr    string      `json:"addr"` // of its transport
	Zone    string      `json:"zone,omitempty"`
	Managed bool        `json:"managed"` // its application lets replicas be started and deleted
	Groups  []Group     `json:"groups"`  // all that it has a replica of, running or not

	// Earlier releases report none of these.
	MaxGroups int           `json:"max_groups,omitempty"`
	Notices   *notice.Board `json:"notices,omitempty"`
	// Trace is the life of the group that is to be deleted, if the process has a replica of it, or
	// remembers one that has moved away.
	Trace *Group `json:"trace,omitempty"`

	// State is what the notices of all processes say about this one, see [Cluster.Heed].
	State notice.State `json:"-"`
	// Version is that of its program, if the planner knows it.
	Version *uint32 `json:"-"`
}

// drainedOrRetired reports whether an operator has said that the process takes no replicas.
func (p *Process) drainedOrRetired() bool {
	return p.State == notice.Drained || p.State == notice.Retired
}

// Group is a group as one replica sees it. Only the leader's view decides anything.
type Group struct {
	ID      raft.GroupID `json:"group"`
	Leader  raft.PeerID  `json:"leader,omitempty"`
	Term    raft.Term    `json:"term,omitempty"`
	Life    uint64       `json:"life,omitempty,string"`
	Index   raft.Index   `json:"configuration_index,omitempty"`
	Members []Member     `json:"members,omitempty"`
	// Version is that of the configuration. Earlier releases don't say.
	Version uint32 `json:"version,omitempty"`
	// Recovery is the result of [RecoveryOf]. Earlier releases don't say.
	Recovery string `json:"recovery,omitempty"`
	// Changing: a membership change has begun, and is not committed yet.
	Changing    bool          `json:"changing,omitempty"`
	Problems    []Problem     `json:"problems,omitempty"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	// Moved are the members that the leader has found at other addresses. Earlier releases don't say.
	Moved []raft.PeerID `json:"moved,omitempty"`
	// Empty: the replica runs, and has neither entries nor members. Earlier releases don't say.
	Empty bool `json:"empty,omitempty"`
}

// Member is a member of a [Group].
type Member struct {
	ID       raft.PeerID `json:"id"`
	Addr     string      `json:"addr"`
	Priority int         `json:"priority,omitempty"`
	Learner  bool        `json:"learner,omitempty"`
}

// Problem is a problem in the leader's verdict, or one that [Breaks] another replica, by its own.
type Problem = adminjson.Finding

// CatchUp is how far a replica that was started has come.
type CatchUp struct {
	// Joined: it has stored and applied the configuration that it was started for.
	Joined bool `json:"joined"`
	// Stored: it has only to apply that. Earlier releases don't say.
	Stored bool       `json:"stored,omitempty"`
	Index  raft.Index `json:"applied"`
	Bytes  int64      `json:"installing_bytes,omitempty"`
	Total  int64      `json:"snapshot_bytes,omitempty"`
	// Restored is how much of the snapshots that it has installed its state machine has read.
	Restored int64 `json:"restored_bytes,omitempty"`
	// Copied is how much its process has received, for all groups. Earlier releases don't say.
	Copied int64 `json:"process_bytes,omitempty"`
}

// Incoming reports whether the member is the target of an unfinished move.
func (m Member) Incoming() bool { return m.Learner && m.Priority == IncomingPriority }

// Marked reports whether the member is a voter that an earlier release has left the mark of a move.
func (m Member) Marked() bool { return !m.Learner && m.Priority == IncomingPriority }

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

// HasWitness reports whether a member is a witness, which only a leader outside a Host can add.
func (g *Group) HasWitness() bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool { return m.Priority == raft.Witness })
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

// Broken reports whether the view has a problem of a member that [Breaks] it.
func (g *Group) Broken(id raft.PeerID) bool {
	return slices.ContainsFunc(g.Problems, func(p Problem) bool {
		return p.Member == id && Breaks(p.Kind)
	})
}

// Breaks reports whether a replica with a kind of problem is of no use, whatever the others do.
func Breaks(kind string) bool {
	switch kind {
	case health.Failed, health.Stopped, health.Unstarted, health.Diverged, health.Stalled,
		health.DiskFull:
		return true
	}
	return false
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

// CheckTarget returns why a new replica should not replace a member yet, or nil.
func (g *Group) CheckTarget(id raft.PeerID) error {
	if i := slices.IndexFunc(g.Problems, func(p Problem) bool { return p.Member == id }); i >= 0 {
		return fmt.Errorf("%w: %s: %s", ErrUnsettled, id, g.Problems[i].Text)
	}
	return nil
}

// Cluster is the processes that have answered.
type Cluster map[raft.PeerID]*Process

// Notices returns the notices of all processes.
func (c Cluster) Notices() (all notice.Board) {
	for _, p := range c { // order: merging does not depend on it
		if p.Notices == nil {
			continue
		}
		if news := p.Notices.Without(all); !news.Empty() {
			all = all.Merge(news)
		}
	}
	return all
}

// Heed makes notices count for plans and checks.
func (c Cluster) Heed(b notice.Board) {
	for id, p := range c { // order: each is changed by itself
		p.State = b.State(id)
	}
	c.assignOrphans(b)
}

// KeepsNotices reports whether any process can store a notice.
func (c Cluster) KeepsNotices() bool {
	for _, p := range c { // order: any one will do
		if p.Notices != nil {
			return true
		}
	}
	return false
}

// votersInZone counts the voters, apart from leaving, that are in the zone of a process.
func (c Cluster) votersInZone(g *Group, of, leaving raft.PeerID) (n int) {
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

// guessesZone reports whether a process may be in the zone of a voter that has not answered.
func (c Cluster) guessesZone(g *Group, to, leaving raft.PeerID) bool {
	return c[to].Zone != "" && slices.ContainsFunc(g.Members, func(m Member) bool {
		return !m.Learner && m.ID != leaving && c[m.ID] == nil
	})
}

// The objections to a move. They are fixed values because the planner meets millions of them.
var (
	errNoSource  = errors.New("the source is not a member")
	errNoTarget  = errors.New("the target is not among the processes that answer")
	errIsMember  = errors.New("the target is a member already")
	errUnmanaged = errors.New("the target takes no replicas: it does not use admin.WithReplicas")
	errDrained   = errors.New("the target is drained, until a rebalance names it")
	errUndrain   = errors.New("the target is drained, until raftctl undrain") // in a cluster
	errRetired   = errors.New("the target is retired")
	errTooOld    = errors.New("the target's program is older than the group's version: upgrade it")
	errFull      = errors.New("the target has HostOptions.MaxGroups groups")
	errZone      = errors.New("the move would put more of the voters into one zone")
	errNoZone    = errors.New("the zone of another voter is not known: name the addresses of all " +
		"processes")
)

// CheckMove returns why a replica does not belong on the target, or nil. The planner asks, and the
// executor asks again before each change.
func (c Cluster) CheckMove(g *Group, from, to raft.PeerID) error {
	source, _ := g.Member(from)
	if !g.Has(from) {
		return errNoSource
	}
	switch err := c.checkTarget(g, to); {
	case err != nil:
		return err
	case source.Learner, g.Down(from): // the group loses no working voter, so any zone is a gain
	case c[from] != nil && c[from].Zone == c[to].Zone:
	case c.guessesZone(g, to, from):
		return errNoZone
	case c.votersInZone(g, to, from) > c.votersInZone(g, from, from):
		return errZone
	}
	return nil
}

// CheckRemove returns why a voter can't be taken out before another has its place, or nil. Without
// one that is down, a group tolerates as many failures as before.
func (g *Group) CheckRemove(id raft.PeerID) error {
	if !g.Down(id) {
		return errors.New("the leader hears it")
	}
	return nil
}

// CheckAdd returns why a process can't get another voter of the group, or nil.
func (c Cluster) CheckAdd(g *Group, to raft.PeerID) error {
	err := c.checkTarget(g, to)
	if err == nil && c.guessesZone(g, to, "") {
		return errNoZone
	}
	return err
}

func (c Cluster) checkTarget(g *Group, to raft.PeerID) error {
	switch {
	case g.Has(to):
		return errIsMember
	case c[to] == nil:
		return errNoTarget
	case !c[to].Managed:
		return errUnmanaged
	case c[to].State == notice.Drained:
		return errDrained
	case c[to].State == notice.Retired:
		return errRetired
	case c[to].Version != nil && *c[to].Version < g.Version:
		return errTooOld
	case g.Recovered() && to != g.Incoming() && g.otherSide(c[to].view(g.ID)):
		return errOtherTarget
	}
	return nil
}

// check is CheckMove, or CheckAdd if there is no source.
func (c Cluster) check(g *Group, from, to raft.PeerID) error {
	if from == "" {
		return c.CheckAdd(g, to)
	}
	return c.CheckMove(g, from, to)
}
