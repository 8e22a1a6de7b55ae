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

// Look is a member's status and verdict at one moment.
type Look struct {
	ID            raft.PeerID
	Term          raft.Term
	Configuration raft.Configuration
	Verdict       health.Verdict
	Moved         []raft.Peer // the members that answer at other addresses, with those
}

// commitsChanges reports whether the member leads, and can commit a change. At the limit of a
// witness it refuses only commands, and the missing voter must be replaced.
func (l *Look) commitsChanges() bool {
	full := func(f health.Finding) bool { return f.Kind == health.WitnessFull }
	v := &l.Verdict
	return v.CanCommit ||
		v.Leads && !l.Configuration.IsWitness(l.ID) && slices.ContainsFunc(v.Problems, full)
}

// Hindrance says why a leader makes no change when [Watch.See] allows none; empty: the member does
// not lead.
func (l *Look) Hindrance() string {
	switch {
	case !l.Verdict.Leads:
		return ""
	case !l.commitsChanges():
		return "no change is made until the group can commit"
	}
	return "no change is made until the one in progress has ended"
}

// Watch measures for how long members have been healthy or silent. It counts looks instead of
// reading a clock, so time in which the leader was frozen counts against nobody. It starts over in
// each term, and whenever the leader can't commit: then the leader may be the one that is cut off.
type Watch struct {
	Interval time.Duration // between looks, at least

	term    raft.Term
	members map[raft.PeerID]Member
}

// See takes a look, and returns the group if this member may change it now.
func (w *Watch) See(l *Look) (g Group, ok bool) {
	before, v := w.members, &l.Verdict
	if w.members = nil; !l.commitsChanges() {
		return Group{}, false
	}
	if l.Term != w.term {
		w.term, before = l.Term, nil
	}
	g.Leader, w.members = l.ID, map[raft.PeerID]Member{}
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
		if v.Healthy(p.ID) {
			m.HealthyFor = before[p.ID].HealthyFor + w.Interval
		} else {
			m.AilingFor = before[p.ID].AilingFor + w.Interval
		}
		if has(v, p.ID, health.Silent) {
			m.SilentFor = before[p.ID].SilentFor + w.Interval
		}
		g.Members, w.members[p.ID] = append(g.Members, m), m
	}
	return g, !l.Configuration.Joint() && !has(v, "", health.Changing)
}

// Tried is told of each step that was tried. A learner whose promotion has failed must prove stable
// again, so that others get their turn.
func (w *Watch) Tried(s Step) {
	for _, p := range s.Promote {
		delete(w.members, p.ID)
	}
}

func has(v *health.Verdict, id raft.PeerID, kind string) bool {
	return slices.ContainsFunc(v.Problems, func(f health.Finding) bool {
		return f.Member == id && f.Kind == kind
	})
}
