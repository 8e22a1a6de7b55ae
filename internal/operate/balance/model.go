// Package balance plans where the replicas and leaders of many groups belong. It does no I/O: package admin reports
// each process's replicas, and package placement executes the plan.
package balance

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/raft"
)

// IncomingPriority is a special priority value that marks a learner as the destination of an unfinished replica move.
const IncomingPriority = message.IncomingPriority

// Process is the status report of one process and its replicas.
type Process struct {
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster"`
	Addr    string      `json:"addr"` // the address of its transport
	Zone    string      `json:"zone,omitempty"`
	// Managed is true if the application allows placement to start and delete replicas on this process.
	Managed bool    `json:"managed"`
	Groups  []Group `json:"groups"` // all stored replicas, running or not

	MaxGroups int          `json:"max_groups,omitempty"`
	Notices   notice.Board `json:"notices"`
	// Trace has the random ID of a group that is being deleted, to tell it from other groups of the same name. It is
	// nil unless the process has a replica of the group, or a replica's tombstone.
	Trace *Group `json:"trace,omitempty"`

	// Disk is nil unless the process keeps states on disk.
	Disk *room.Disk `json:"disk,omitempty"`

	// State says whether the operator allows replicas on this process. [Cluster.Heed] sets it.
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

// Group is one replica's view of its group. Placement decisions use only the leader's view.
type Group struct {
	ID      raft.GroupID `json:"group"`
	Leader  raft.PeerID  `json:"leader,omitempty"`
	Term    raft.Term    `json:"term,omitempty"`
	Life    uint64       `json:"life,omitempty,string"`
	Index   raft.Index   `json:"configuration_index,omitempty"`
	Members []Member     `json:"members,omitempty"`
	// Origin is the checksum of the group's initial peers. Tentative is true until the replica knows that Life is committed.
	Origin    uint32 `json:"origin,omitempty"`
	Tentative bool   `json:"tentative,omitempty"`
	// Version is the application version that the group's configuration records.
	Version uint32 `json:"version,omitempty"`
	// Recovery identifies the group's last forced recovery; see [RecoveryOf].
	Recovery string `json:"recovery,omitempty"`
	// Changing is true while a membership change has begun but is not committed.
	Changing    bool          `json:"changing,omitempty"`
	Problems    []Problem     `json:"problems,omitempty"`
	Unconfirmed []raft.PeerID `json:"unconfirmed,omitempty"`
	// Moved lists the members that answer the leader at an address other than their configured one.
	Moved []raft.PeerID `json:"moved,omitempty"`
	// Avoided lists the members whose configured addresses the leader does not dial, because the group has moved.
	Avoided []raft.PeerID `json:"avoided,omitempty"`
	// Slow lists the members whose machines are much slower than another voter's.
	Slow []raft.PeerID `json:"slow,omitempty"`
	// Empty is true if the replica runs, but has no log entries and no configuration.
	Empty bool `json:"empty,omitempty"`
	// Bytes estimates the size of the replica's state. Plans use the largest of all reports.
	Bytes int64 `json:"state_bytes,omitempty"`
}

// Member is a member of a [Group].
type Member struct {
	ID       raft.PeerID `json:"id"`
	Addr     string      `json:"addr"`
	Priority int         `json:"priority,omitempty"`
	Learner  bool        `json:"learner,omitempty"`
}

// Problem is a health problem. A leader reports all problems of its group. Any other replica reports only problems that
// make it unusable; see [Breaks].
type Problem = adminjson.Finding

// CatchUp is the progress of a newly started replica.
type CatchUp struct {
	// Joined is true once the new replica has stored and applied the configuration that makes it a member.
	Joined bool `json:"joined"`
	// Stored is true once the new replica has stored the configuration that makes it a member.
	Stored bool       `json:"stored,omitempty"`
	Index  raft.Index `json:"applied"`
	Bytes  int64      `json:"installing_bytes,omitempty"`
	Total  int64      `json:"snapshot_bytes,omitempty"`
	// Restored is how many bytes of installed snapshots the replica's state machine has read.
	Restored int64 `json:"restored_bytes,omitempty"`
	// Copied is how many snapshot bytes the process has received for all groups.
	Copied int64 `json:"process_bytes,omitempty"`
	// Snapshot is the last index of the snapshot that the replica copies.
	Snapshot raft.Index `json:"snapshot_index,omitempty"`
	// Failure says why the replica has failed to store a snapshot. It is empty again once a retry has got further.
	Failure string `json:"install_failure,omitempty"`
	// DiskFull is true if the replica refuses commands for lack of disk space, rather than because of a backlog.
	DiskFull bool `json:"disk_full,omitempty"`
}

// Incoming reports whether the member is a learner that was added as the destination of a replica move.
func (m Member) Incoming() bool { return m.Learner && m.Priority == IncomingPriority }

// Marked reports whether the member is a voter with IncomingPriority. Only learners should have that priority, but
// a stored configuration may have it on a voter, where an earlier release has left it after moving a replica.
func (m Member) Marked() bool { return !m.Learner && m.Priority == IncomingPriority }

// Member returns the member with that id.
func (g *Group) Member(id raft.PeerID) (Member, bool) {
	if i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return g.Members[i], true
	}
	return Member{}, false
}

// Has reports whether id is a member of the group, not counting the destination of an unfinished replica move.
func (g *Group) Has(id raft.PeerID) bool {
	m, ok := g.Member(id)
	return ok && !m.Incoming()
}

// HasWitness reports whether the group has a witness. Only a leader that runs outside a node.Host can have added one.
func (g *Group) HasWitness() bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool { return m.Priority == raft.Witness })
}

// Voters returns the members that have a vote.
func (g *Group) Voters() []Member {
	return filter(g.Members, func(m Member) bool { return !m.Learner })
}

// Incoming returns the process to which one of the group's replicas is being moved, or "".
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

// CheckHealth returns an error if the group is too unhealthy for a membership change. It ignores learners and the
// leaving member.
func (g *Group) CheckHealth(leaving raft.PeerID) error {
	counts := func(id raft.PeerID) bool {
		m, ok := g.Member(id)
		// Group-wide problems (empty id) always count. Problems of the remaining voters count unless the leaving member
		// is down, because replacing a dead member can only help.
		return id == "" || (ok && id != leaving && !m.Learner && !g.Down(leaving))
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

// CheckRepairTarget is like [Group.CheckTarget], but accepts a new replica that is only behind, if the group lacks a
// working voter until that replica has a vote. from is the member that it replaces, or "" if it is added.
//
// While commands take all of a group's time, a new replica never draws level with the others. Elections and commits need
// only its log, and the leader promotes no learner whose log lags.
func (g *Group) CheckRepairTarget(from, to raft.PeerID) error {
	// One more voter does not enlarge the quorum of an even number of voters.
	lacksVoter := len(g.Voters())%2 == 0
	if from != "" {
		lacksVoter = !g.isLearner(from) && (g.Down(from) || g.Broken(from))
	}
	excused := *g
	if lacksVoter {
		excused.Problems = filter(g.Problems, func(p Problem) bool { return p.Kind != health.Behind })
	}
	return excused.CheckTarget(to)
}

// Cluster holds the status report of each process that could be reached.
type Cluster map[raft.PeerID]*Process

// Notices merges all processes' records of deleted groups, and of processes that must take no replicas.
func (c Cluster) Notices() (all notice.Board) {
	// order: the map's iteration order does not matter, because merging is commutative.
	for _, p := range c {
		if news := p.Notices.Without(all); !news.Empty() {
			all = all.Merge(news)
		}
	}
	return all
}

// Heed updates c from b, which says which groups are deleted and which processes must take no replicas.
func (c Cluster) Heed(b notice.Board) {
	// order: the map's iteration order does not matter, because each process is updated independently.
	for id, p := range c {
		p.State = b.State(id)
	}
	c.assignOrphans(b)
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

// guessesZone reports whether a new voter on c[to] might share its zone with a remaining voter whose zone is unknown.
func (c Cluster) guessesZone(g *Group, to, leaving raft.PeerID) bool {
	return c[to].Zone != "" && slices.ContainsFunc(g.Members, func(m Member) bool {
		return !m.Learner && m.ID != leaving && c[m.ID] == nil
	})
}

// These errors reject a replica move. They are preallocated because the planner checks millions of moves.
var (
	errNoSource  = errors.New("the source is not a member")
	errNoTarget  = errors.New("the target is not among the processes that answer")
	errIsMember  = errors.New("the target is a member already")
	errUnmanaged = errors.New("the target takes no replicas: it does not use admin.WithReplicas")
	errDrained   = errors.New("the target is drained, until a rebalance names it")
	// errUndrain is returned instead of errDrained in a cluster with automatic repairs.
	errUndrain  = errors.New("the target is drained, until raftctl undrain")
	errRetired  = errors.New("the target is retired")
	errCrashing = errors.New("the target keeps crashing")
	errTooOld   = errors.New("the target's program is older than the group's version: upgrade it")
	errZone     = errors.New("the move would put more of the voters into one zone")
	errNoZone   = errors.New("the zone of another voter is not known: name the addresses of all " +
		"processes")
)

// CheckMove returns an error if g's replica must not move between the given processes. It is called during planning,
// and again before each change.
func (c Cluster) CheckMove(g *Group, from, to raft.PeerID) error {
	source, _ := g.Member(from)
	if !g.Has(from) {
		return errNoSource
	}
	switch err := c.checkTarget(g, to); {
	case err != nil:
		return err
	case source.Learner, g.Down(from), c[from] != nil && c[from].Crashing:
		// Moving a learner or a broken replica can't reduce fault tolerance, so zones don't matter.
	case c[from] != nil && c[from].Zone == c[to].Zone:
	case c.guessesZone(g, to, from):
		return errNoZone
	case c.votersInZone(g, to, from) > c.votersInZone(g, from, from):
		return errZone
	}
	return nil
}

// CheckRemove returns an error unless the voter is down. Only then can it be removed ahead of its replacement without
// reducing fault tolerance.
func (g *Group) CheckRemove(id raft.PeerID) error {
	if !g.Down(id) {
		return errors.New("the leader is still in contact with the member")
	}
	return nil
}

// CheckAdd returns an error if the given process can't be added to g as a voter.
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
