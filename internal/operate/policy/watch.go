package policy

import (
	"slices"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// The labels that the policy reads. They are documented in package autopilot.
const (
	ZoneLabel    = "zone"
	RankLabel    = "rank"
	LearnerLabel = "learner"
)

// Look is a member's status and health report at one moment.
type Look struct {
	ID            raft.PeerID
	Term          raft.Term
	Configuration raft.Configuration
	Verdict       health.Verdict
	Moved         []raft.Peer // the members that answer at new addresses, with those addresses
	// Replicating lists the members to which the leader streams entries. They need no snapshot.
	Replicating []raft.PeerID
}

// commitsChanges reports whether the member is a leader that can commit a membership change. Full disks, and a witness whose
// log is full, block only application commands, so that a failed voter can still be replaced.
func (l *Look) commitsChanges() bool {
	full := func(f health.Finding) bool { return f.Kind == health.WitnessFull }
	v := &l.Verdict
	return v.CanCommit ||
		(v.Leads && !l.Configuration.IsWitness(l.ID) && (slices.ContainsFunc(v.Problems, full) || l.lacksRoom()))
}

// lacksRoom reports whether full disks are all that keeps the group from committing commands.
func (l *Look) lacksRoom() bool {
	v := &l.Verdict
	storesCommands := v.Healthy
	storesChanges := func(id raft.PeerID) bool { return v.Healthy(id) || hasOnly(v, id, health.DiskFull) }
	commits := func(stores func(raft.PeerID) bool) bool {
		storing := filter(l.Configuration.Voters, func(p raft.Peer) bool { return stores(p.ID) })
		return stores(l.ID) && 2*len(storing) > len(l.Configuration.Voters)
	}
	return !v.CanCommit && !commits(storesCommands) && commits(storesChanges)
}

const waitsForCommits = "no change is made until the group can commit"

// Hindrance explains to an operator why the leader can't change the membership now. Call it after [Watch.See] has
// returned false. It returns "" if the member is not the leader.
func (l *Look) Hindrance() string {
	switch {
	case !l.Verdict.Leads:
		return ""
	case !l.commitsChanges():
		return waitsForCommits
	}
	return "no change is made until the one in progress has ended"
}

// Watch measures how long members have been healthy or unreachable. It counts calls of [Watch.See] instead of reading a
// clock, so that a pause of the leader adds no time. It resets in each term, and when the leader can't commit and so
// may itself be cut off.
type Watch struct {
	Interval time.Duration // the minimum time between calls of See

	term    raft.Term
	members map[raft.PeerID]Member
	// deadVoter is the last silent voter that this leader has tried to remove. It is "" once the vote has been filled or given up.
	deadVoter raft.PeerID
}

// See updates how long each member has been healthy, unhealthy or silent, and returns the input for [Policy.Plan]. ok
// is true if this member is the leader, and may change the membership now.
func (w *Watch) See(l *Look) (g Group, ok bool) {
	before, v := w.members, &l.Verdict
	w.members = nil
	if !l.commitsChanges() {
		return Group{}, false
	}
	if l.Term != w.term {
		w.term, w.deadVoter, before = l.Term, "", nil
	}
	if _, listed := l.Configuration.Peer(w.deadVoter); !listed {
		if len(l.Configuration.Voters)%2 != 0 {
			w.deadVoter = ""
		}
		g.HasVacancy = w.deadVoter != ""
	}
	g.Leader, g.LacksRoom, w.members = l.ID, l.lacksRoom(), map[raft.PeerID]Member{}
	for _, p := range l.Configuration.Members() {
		labels := l.Configuration.Description(p.ID).Labels
		rank, _ := strconv.ParseInt(labels[RankLabel], 10, 32) // 0 if there is none
		m := Member{
			Peer: p, Voter: l.Configuration.IsVoter(p.ID),
			Zone: labels[ZoneLabel], Rank: int(rank), Ineligible: labels[LearnerLabel] == "true",
		}
		if at := slices.IndexFunc(l.Moved, func(q raft.Peer) bool { return q.ID == p.ID }); at >= 0 {
			m.FoundAt = l.Moved[at].Addr
		}
		if old := before[p.ID]; m.Voter && !old.Voter && old.AilingFor > 0 {
			// An operator has just promoted the member. The time for which it was catching up does not make it unfit.
			old.AilingFor = 0
			before[p.ID] = old
		}
		if v.Healthy(p.ID) {
			m.HealthyFor = before[p.ID].HealthyFor + w.Interval
		} else {
			m.AilingFor = before[p.ID].AilingFor + w.Interval
		}
		if v.Healthy(p.ID) || (slices.Contains(l.Replicating, p.ID) && isOnlyBehind(v, p.ID)) {
			m.FollowingFor = before[p.ID].FollowingFor + w.Interval
		}
		if has(v, p.ID, health.Silent) {
			m.SilentFor = before[p.ID].SilentFor + w.Interval
		}
		if g.LacksRoom {
			// The data that has filled these disks could fill a learner's disk too, so only an operator moves a running voter.
			// A voter that is the last to report room again keeps its vote as well.
			m.AilingFor = m.SilentFor
		}
		g.Members, w.members[p.ID] = append(g.Members, m), m
	}
	return g, !l.Configuration.Joint() && !has(v, "", health.Changing)
}

// Tried must be called after each attempted membership change. It resets the healthy time of the learners in s.Promote,
// so that a retry prefers other learners.
func (w *Watch) Tried(s Step) {
	for _, p := range s.Remove {
		if m := w.members[p.ID]; m.Voter && m.SilentFor > 0 {
			w.deadVoter = p.ID
		}
	}
	for _, p := range s.Promote {
		delete(w.members, p.ID)
	}
}

// isOnlyBehind reports whether the member is behind, and would otherwise be healthy.
func isOnlyBehind(v *health.Verdict, id raft.PeerID) bool { return hasOnly(v, id, health.Behind) }

// hasOnly reports whether the member has a problem of the given kind, and would otherwise be healthy.
func hasOnly(v *health.Verdict, id raft.PeerID, kind string) bool {
	excused := *v
	excused.Problems = filter(v.Problems, func(f health.Finding) bool { return f.Kind != kind })
	return has(v, id, kind) && excused.Healthy(id)
}

func has(v *health.Verdict, id raft.PeerID, kind string) bool {
	return slices.ContainsFunc(v.Problems, func(f health.Finding) bool {
		return f.Member == id && f.Kind == kind
	})
}
