package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

const staysInformed = "I99 a resting leader stays informed"

// informedWithin is the number of election timeouts within which a leader must learn a follower's applied index.
const informedWithin = 3

// drawPause returns a random pause between two writes. It is long enough for the leader to slow its heartbeats, but
// usually too short for it to stop them.
func (s *site) drawPause() time.Duration { return s.draw.Between(s.election/4, s.election) }

// trickle makes a group write one command at a time, for as long as its clients run.
func (s *site) trickle(g *Cluster) {
	if !g.serving {
		return
	}
	if l := g.leader(); l != nil {
		g.writeOne(l)
	}
	g.after(s.drawPause(), func() { s.trickle(g) })
}

// defersRound reports whether m is a leader that has postponed its next heartbeats by more than an election timeout,
// but has not stopped them altogether.
func (m *member) defersRound() bool {
	return m.machine != nil && m.Status.Role == core.Leader && !m.Status.Asleep &&
		m.machine.Deadline()-m.clock() > m.host.s.election
}

// application is a timestamped sample of a member's applied index.
type application struct {
	at    time.Duration
	by    raft.PeerID
	index raft.Index
}

// checkSparseWrites checks that a leader learns its followers' applied indexes in time, even when infrequent writes
// make it slow its heartbeats (invariant I99).
func (s *site) checkSparseWrites(g *Cluster, writes int) {
	var applied []application
	for range writes {
		l := g.leader()
		// The group may briefly have no leader during a transfer to a voter of higher priority.
		if l == nil {
			return
		}
		for _, m := range s.working(g) {
			applied = append(applied, application{s.now, m.ID, m.Status.Applied})
		}
		g.writeOne(l)
		s.elapse(s.drawPause())
		if l != g.leader() {
			return
		}
		l.checkInformed(applied)
	}
}

// checkInformed checks that leader m has learned each of the sampled applied indexes within a few election timeouts.
func (m *member) checkInformed(applied []application) {
	f := m.machine.Facts()
	limit := informedWithin*f.ElectionTimeout + 4*m.c.roundTime()
	for i, p := range f.Status.Peers {
		known := f.Seen.Peers[i].Applied
		missed := slices.IndexFunc(applied, func(a application) bool {
			return a.by == p.ID && a.index > known && m.c.now-a.at > limit
		})
		m.c.check(missed < 0, staysInformed, "m%d of %s takes %s to have applied %d, and that has been "+
			"outdated for over %v", m.Index, m.label, p.ID, known, limit)
	}
}
