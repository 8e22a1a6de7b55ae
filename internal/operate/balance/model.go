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

// IncomingPriority is a special priority value that marks a learner as the destination of an unfinished replica move.
const IncomingPriority = message.IncomingPriority

// Process is what one Host reports.
type Process struct {
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster"`
	Addr    string      `json:"addr"` // the address of its transport
	Zone    string      `json:"zone,omitempty"`
	// Managed is true if the application allows placement to start and delete replicas on this process.
	Managed bool    `json:"managed"`
	Groups  []Group `json:"groups"` // all stored replicas, running or not

	// Earlier releases don't report MaxGroups, Notices and Trace.
	MaxGroups int           `json:"max_groups,omitempty"`
	Notices   *notice.Board `json:"notices,omitempty"`
	// Trace is used when deleting a group. It carries the group's life ID, the random ID that distinguishes groups of
	// the same name. It is set only if the process has a replica of the group, or the tombstone of a replica.
	Trace *Group `json:"trace,omitempty"`

	// State says whether the process is active, drained or retired. [Cluster.Heed] sets it from the records that all
	// processes store.
	State notice.State `json:"-"`
	// Version is the version of the process's program, or nil if it is unknown.
	Version *uint32 `json:"-"`
	// Crashing is true if the process is in a crash loop. It gets no replicas, and its voters don't count as working.
	Crashing bool `json:"-"`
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
	// Version is the application version that the group's configuration records. Earlier releases of this library don't
	// report it.
	Version uint32 `json:"version,omitempty"`
	// Recovery identifies the group's last forced recovery; see [RecoveryOf]. Earlier releases don't report it.
	Recovery string `json:"recovery,omitempty"`
	// Changing is true while a membership change has begun but is not committed.
	Changing    bool          `json:"changing,omitempty"`
	Problems    []Problem     `json:"problems,omitempty"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	// Moved lists the members that the leader has found at other addresses. Earlier releases don't report it.
	Moved []raft.PeerID `json:"moved,omitempty"`
	// Empty is true if the replica runs, but has neither entries nor members. Earlier releases don't report it.
	Empty bool `json:"empty,omitempty"`
}

// Member is a member of a [Group].
type Member struct {
	ID       raft.PeerID `json:"id"`
	Addr     string      `json:"addr"`
	Priority int         `json:"priority,omitempty"`
	Learner  bool        `json:"learner,omitempty"`
}

// Problem is a health problem. A leader reports all problems of its group. Another replica reports only its own, and
// only those for which [Breaks] is true.
type Problem = adminjson.Finding

// CatchUp is the progress of a newly started replica.
type CatchUp struct {
	// Joined is true once the new replica has stored and applied the configuration that makes it a member.
	Joined bool `json:"joined"`
	// Stored is true once the new replica has stored the configuration that makes it a member. Earlier releases don't
	// report it.
	Stored bool       `json:"stored,omitempty"`
	Index  raft.Index `json:"applied"`
	Bytes  int64      `json:"installing_bytes,omitempty"`
	Total  int64      `json:"snapshot_bytes,omitempty"`
	// Restored is how many bytes of installed snapshots the replica's state machine has read.
	Restored int64 `json:"restored_bytes,omitempty"`
	// Copied is how many snapshot bytes the process has received for all groups. Earlier releases don't report it.
	Copied int64 `json:"process_bytes,omitempty"`
}

// Incoming reports whether the member is the target of an unfinished move.
func (m Member) Incoming() bool { return m.Learner && m.Priority == IncomingPriority }

// Marked reports whether the member is a voter with IncomingPriority. Only learners should have that priority, but
// earlier releases of this library could leave it on a voter after moving a replica.
func (m Member) Marked() bool { return !m.Learner && m.Priority == IncomingPriority }

// Member returns the member with that id.
func (g *Group) Member(id raft.PeerID) (Member, bool) {
	if i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return g.Members[i], true
	}
	return Member{}, false
}

// Has reports whether id is a member of the group. The learner that an unfinished move has added does not count.
func (g *Group) Has(id raft.PeerID) bool {
	m, ok := g.Member(id)
	return ok && !m.Incoming()
}

// HasWitness reports whether any member of the group is a witness. A leader that runs on a node.Host never adds a
// witness, but a standalone leader can.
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

// Down reports whether the leader finds the member silent or unreachable.
func (g *Group) Down(id raft.PeerID) bool {
	return slices.ContainsFunc(g.Problems, func(p Problem) bool {
		return p.Member == id && (p.Kind == health.Silent || p.Kind == health.Unreachable)
	})
}

// Broken reports whether the member has a problem that makes its replica unusable, such as a full disk; see [Breaks].
func (g *Group) Broken(id raft.PeerID) bool {
	return slices.ContainsFunc(g.Problems, func(p Problem) bool {
		return p.Member == id && Breaks(p.Kind)
	})
}

// Breaks reports whether this kind of problem makes a replica unusable, regardless of the other replicas.
func Breaks(kind string) bool {
	switch kind {
	case health.Failed, health.Stopped, health.Unstarted, health.Diverged, health.Stalled,
		health.DiskFull:
		return true
	}
	return false
}

// ErrUnsettled is wrapped by errors whose cause usually goes away within moments.
var ErrUnsettled = errors.New("the group has not settled")

// CheckHealth returns why the group should be left alone, or nil. It ignores the problems of the
// member that is to leave, and of learners.
func (g *Group) CheckHealth(leaving raft.PeerID) error {
	counts := func(id raft.PeerID) bool {
		m, ok := g.Member(id)
		// Count the problems of the whole group (an empty id), and of the voters that stay. Ignore those voters too if
		// the leaving member is down, because replacing it can only help.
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

// CanElect reports whether a voter can take over the leadership, even if other voters have problems. The voter must
// be one of a majority of voters that work, and the group as a whole must have no problem.
func (g *Group) CanElect(id raft.PeerID) bool {
	works := func(id raft.PeerID) bool { return g.CheckTarget(id) == nil && !slices.Contains(g.Unconfirmed, id) }
	working := filter(g.Voters(), func(m Member) bool { return works(m.ID) })
	groupProblem := slices.ContainsFunc(g.Problems, func(p Problem) bool { return p.Member == "" })
	return !groupProblem && works(id) && 2*len(working) > len(g.Voters())
}

// CheckTarget returns why a new replica should not replace a member yet, or nil.
func (g *Group) CheckTarget(id raft.PeerID) error {
	if i := slices.IndexFunc(g.Problems, func(p Problem) bool { return p.Member == id }); i >= 0 {
		return fmt.Errorf("%w: %s: %s", ErrUnsettled, id, g.Problems[i].Text)
	}
	return nil
}

// Cluster holds the status report of each process that could be reached.
type Cluster map[raft.PeerID]*Process

// Notices merges the drain and deletion records of all processes.
func (c Cluster) Notices() (all notice.Board) {
	// order: the map's iteration order does not matter, because merging is commutative.
	for _, p := range c {
		if p.Notices == nil {
			continue
		}
		if news := p.Notices.Without(all); !news.Empty() {
			all = all.Merge(news)
		}
	}
	return all
}

// Heed applies the drain and deletion records in b to the reports, so that plans and checks respect them.
func (c Cluster) Heed(b notice.Board) {
	// order: the map's iteration order does not matter, because each process is updated independently.
	for id, p := range c {
		p.State = b.State(id)
	}
	c.assignOrphans(b)
}

// KeepsNotices reports whether at least one process runs a release that stores notices, the records of drained
// processes and deleted groups.
func (c Cluster) KeepsNotices() bool {
	// order: the map's iteration order does not matter, because any match gives the same result.
	for _, p := range c {
		if p.Notices != nil {
			return true
		}
	}
	return false
}

// votersInZone counts the voters of g that are in the same zone as the process c[of]. The voter that is leaving the
// group is not counted.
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

// guessesZone reports whether placing a voter on c[to] might put two voters into one zone unnoticed. That is so if
// c[to] has a zone, and the process of a remaining voter has not answered, which leaves its zone unknown.
func (c Cluster) guessesZone(g *Group, to, leaving raft.PeerID) bool {
	return c[to].Zone != "" && slices.ContainsFunc(g.Members, func(m Member) bool {
		return !m.Learner && m.ID != leaving && c[m.ID] == nil
	})
}

// The reasons to reject a move. They are preallocated because the planner checks millions of moves.
var (
	errNoSource  = errors.New("the source is not a member")
	errNoTarget  = errors.New("the target is not among the processes that answer")
	errIsMember  = errors.New("the target is a member already")
	errUnmanaged = errors.New("the target takes no replicas: it does not use admin.WithReplicas")
	errDrained   = errors.New("the target is drained, until a rebalance names it")
	errUndrain   = errors.New("the target is drained, until raftctl undrain") // replaces errDrained in a self-repairing cluster
	errRetired   = errors.New("the target is retired")
	errCrashing  = errors.New("the target keeps crashing")
	errTooOld    = errors.New("the target's program is older than the group's version: upgrade it")
	errFull      = errors.New("the target has reached HostOptions.MaxGroups")
	errZone      = errors.New("the move would put more of the voters into one zone")
	errNoZone    = errors.New("the zone of another voter is not known: name the addresses of all " +
		"processes")
)

// CheckMove returns why a replica must not move to the target, or nil. The planner calls it, and the executor calls it
// again before each change.
func (c Cluster) CheckMove(g *Group, from, to raft.PeerID) error {
	source, _ := g.Member(from)
	if !g.Has(from) {
		return errNoSource
	}
	switch err := c.checkTarget(g, to); {
	case err != nil:
		return err
	case source.Learner, g.Down(from), c[from] != nil && c[from].Crashing:
		// Skip the zone checks below. The replica is a learner or is not working, so moving it can't reduce fault
		// tolerance.
	case c[from] != nil && c[from].Zone == c[to].Zone:
	case c.guessesZone(g, to, from):
		return errNoZone
	case c.votersInZone(g, to, from) > c.votersInZone(g, from, from):
		return errZone
	}
	return nil
}

// CheckRemove returns why a voter can't be removed before its replacement has joined, or nil. Removing a voter that is
// down does not reduce the number of failures that the group tolerates.
func (g *Group) CheckRemove(id raft.PeerID) error {
	if !g.Down(id) {
		return errors.New("the leader is still in contact with the member")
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
	case c[to].Crashing:
		return errCrashing
	case c[to].Version != nil && *c[to].Version < g.Version:
		return errTooOld
	case g.Recovered() && to != g.Incoming() && g.otherSide(c[to].view(g.ID)):
		return errOtherTarget
	}
	return nil
}

// check calls CheckMove, or CheckAdd if from is empty.
func (c Cluster) check(g *Group, from, to raft.PeerID) error {
	if from == "" {
		return c.CheckAdd(g, to)
	}
	return c.CheckMove(g, from, to)
}
