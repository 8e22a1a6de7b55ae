package replica

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// publish updates the status, and the connections that follow from it.
func (l *loop) publish(now time.Duration) {
	l.updateStatus(now)
	l.connectVoters()
}

// updateStatus sets what Status returns, and logs what an operator should know of the difference.
func (l *loop) updateStatus(now time.Duration) {
	s := l.newView(now)
	c := s.Status
	l.noteGaps(l.gapsIn(s))
	l.reportIdentity(c)
	l.reportGivenUp(c)
	l.report(l.replica.view.Load(), s, c.Refused)
	l.replica.reportMetadata(l.replica.view.Load(), &s.Configuration)
	l.reportRollback(c.RolledBack)
	l.reportHindrances(now, c.Peers)
	l.replica.settled.store(l.member.Settled()) // never older than the status
	l.replica.setStatus(s)
	l.replica.lock.outdated.Store(false)
	l.published, l.stale, l.notable, l.summary = now, false, false, l.member.Summary()
}

// newView returns what the member knows after a turn at that time.
func (l *loop) newView(at time.Duration) *View {
	facts := l.member.Facts()
	v := &View{
		Status: facts.Status, Seen: facts.Seen,
		Leader: l.peer(&facts.Status.Configuration, facts.Status.Leader),
		at:     at, electionTimeout: facts.ElectionTimeout, connected: l.connected,
	}
	if w := l.leaderless; w != nil {
		v.leaderless = &leaderless{since: w.since, heard: maps.Clone(w.heard)}
	}
	for i := range v.Peers {
		p, seen, timeout := &v.Peers[i], &v.Seen.Peers[i], v.electionTimeout
		if p.LastHeard <= timeout && seen.Entries.Quiet <= 2*timeout { // one passes between pings
			continue
		}
		if addr, ok := l.member.Address(p.ID); ok {
			if v.unreachable == nil {
				v.unreachable = make([]error, len(v.Peers))
			}
			v.unreachable[i] = l.replica.peerError(addr)
		}
	}
	return v
}

// peer returns the peer with that id as the configuration has it, at the address where it was last
// reached.
func (l *loop) peer(c *raft.Configuration, id raft.PeerID) raft.Peer {
	p, ok := c.Peer(id)
	if !ok {
		p.ID = id
	}
	if addr, ok := l.member.Address(id); ok {
		p.Addr = addr
	}
	return p
}

// publishEnd updates what Status returns after the member has ended. It does not ask the core,
// which may be what has failed.
func (l *loop) publishEnd() {
	v := *l.replica.view.Load()
	v.Status = new(*v.Status)
	v.Leader, v.Fault, v.Peers, v.Asleep = raft.Peer{}, l.replica.fault, nil, false
	if v.leaderless == nil {
		v.leaderless = newLeaderless(l.replica.now())
	}
	if v.Role != core.Learner {
		v.Role = core.Follower
	}
	l.replica.setStatus(&v)
	l.replica.endEvents()
}
