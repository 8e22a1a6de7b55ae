package node

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/health"
	"github.com/jraft-go/jraft/raft"
)

// publish updates the status, and the connections that follow from it.
func (l *loop) publish(now time.Duration) {
	l.updateStatus(now)
	l.connectVoters()
}

// updateStatus sets what Status returns, and logs what an operator should know of the difference.
func (l *loop) updateStatus(now time.Duration) {
	facts := l.member.Facts()
	c := facts.Status
	s := l.statusOf(evidence{now, &facts, l.connected})
	l.noteGap(l.gapIn(s))
	l.reportIdentity(c)
	l.reportGivenUp(c)
	l.report(l.node.status.Load(), s, c.Refused)
	l.node.reportNotes(l.node.status.Load(), &s.Configuration)
	l.reportRollback(c.RolledBack)
	l.reportHindrances(now, c.Peers)
	l.reportClocks(now, s)
	l.node.settled.store(l.core.Settled()) // never older than the status
	l.node.setStatus(s)
	l.published, l.stale = now, false
}

// statusOf translates the status of the core into the one that users see.
func (l *loop) statusOf(e evidence) *Status {
	id, c := l.node.opts.ID, e.facts.Status
	s := &Status{
		Cluster: l.node.opts.Cluster, evidence: e,
		ID: id, Group: l.node.opts.Group, Role: Role(c.Role), Term: c.Term,
		Leader: l.peer(&c.Configuration, c.Leader),
		First:  c.First, Last: c.Last.Index, Durable: c.Durable,
		Commit: c.Committed, Applied: c.Applied, LastTerm: c.Last.Term, LeaderCommit: c.LeaderCommit,
		Configuration: c.Configuration,
		PendingChange: pendingChange(c), TransferTarget: c.Transferring,
		Snapshot: c.Snapshot, Installing: c.Installing, InstallingBytes: c.InstalledBytes,
		RefusedRequests: c.Refusals, Sleeping: c.Asleep,
		Blocked: c.Blocked, DiskFull: c.DiskFull, LacksState: c.LacksState,
		Removed: c.Removed, NoVote: c.NoVote, AwaitedVoters: c.Awaited, awaitsAll: c.AwaitsAll,
		MismatchedPeers: c.MismatchedPeers, superseded: c.Superseded, doubting: c.Doubting,
		givenUp: health.WhyGivenUp(c),
	}
	if c.LeaderHeardAt != 0 {
		s.LeaderContact = l.node.epoch.Add(c.LeaderHeardAt)
	}
	if w := l.leaderless; w != nil {
		s.leaderless = &leaderless{since: w.since, heard: maps.Clone(w.heard)}
	}
	s.Peers = slices.Grow(s.Peers, len(c.Peers))
	for i := range c.Peers {
		p, seen := &c.Peers[i], &e.facts.Seen.Peers[i]
		timeout := l.node.electionTimeout()
		overdue := p.LastHeard > timeout || seen.Entries.Quiet > 2*timeout // one passes between pings
		var unreachable error
		if addr, ok := l.core.Address(p.ID); ok && overdue {
			unreachable = l.node.peerError(addr)
		}
		s.Peers = append(s.Peers, PeerStatus{
			ID: p.ID, State: PeerState(p.State), Match: p.Match, Applied: seen.Applied, Next: p.Next,
			Inflight: p.Inflight, InflightBytes: p.InflightBytes, LastHeard: p.LastHeard,
			Unreachable: unreachable, Installing: p.Snapshot, InstallingBytes: p.SnapshotBytes,
			DiskFull: p.DiskFull, NoVote: p.NoVote,
		})
	}
	return s
}

// peer returns the peer with that id as the configuration has it, at the address where it was last
// reached.
func (l *loop) peer(c *raft.Configuration, id raft.PeerID) raft.Peer {
	p, ok := c.Peer(id)
	if !ok {
		p.ID = id
	}
	if addr, ok := l.core.Address(id); ok {
		p.Addr = addr
	}
	return p
}

// pendingChange describes the change in progress. Until it is in the log, its new voters are
// catching up.
func pendingChange(c *core.Status) *PendingChange {
	if c.Changing == nil {
		return nil
	}
	out := &PendingChange{Target: *c.Changing}
	for _, p := range c.Changing.Voters {
		if !c.Configuration.IsVoter(p.ID) {
			out.CatchingUp = append(out.CatchingUp, p.ID)
		}
	}
	return out
}

// publishEnd updates what Status returns after the member has ended. It does not ask the core,
// which may be what has failed.
func (l *loop) publishEnd() {
	s := *l.node.status.Load()
	s.Leader, s.Fault, s.Peers = raft.Peer{}, l.node.fault, nil
	s.Sleeping = false
	if s.leaderless == nil {
		s.leaderless = newLeaderless(l.node.now())
	}
	if s.Role != Learner {
		s.Role = Follower
	}
	l.node.setStatus(&s)
	l.node.endEvents()
}
