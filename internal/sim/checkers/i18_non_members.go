package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// nonMembers checks invariant I18 (§6, thesis §4.2): servers that are not in the current configuration do not disrupt
// the cluster.
//
// A member may campaign only if it is an electable voter in its latest configuration. Until it knows that a
// configuration is committed, the previous configuration also qualifies it.
//
// Witnesses and voters with the priority NeverLeader are not electable. They may only ask electable voters for
// pre-votes. But they may campaign if nobody else seems able to win: after rejecting an electable candidate whose log
// is behind, or shortly after getting an electable voter's pre-vote.
//
// A leader may replicate only to members, to peers that are being added, and, for two election timeouts, to removed
// peers.
func (h *History) nonMembers(s *step) {
	const name = "I18 non-members"
	electable := func(c *raft.Configuration) bool {
		p, _ := c.Peer(s.m.ID)
		return c.IsVoter(s.m.ID) && h.counts(c, s.m.ID, func(m *Member) bool { return m == s.m }) &&
			(p.Priority > raft.NeverLeader || h.needed(s.m))
	}
	h.noteNeeded(s)
	now := s.m.Configuration()
	mayCampaign := electable(s.config) || electable(now)
	for now.Index > s.before.Committed && !mayCampaign {
		now = s.m.Current.inForce(now.Index - 1)
		mayCampaign = electable(now)
	}
	campaigns := s.after.Role == core.Candidate || s.after.Role == core.PreCandidate
	// Check only members whose role has just changed. An existing candidate may learn from a snapshot that it is no
	// longer a voter, which is not a violation.
	campaigns = campaigns && s.before.Role != s.after.Role
	h.Check(mayCampaign || !campaigns, name, "m%d becomes %v, and is not electable by %v", s.m.Index,
		s.after.Role, s.config)
	s.noteRemoved()
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		switch body := msg.Body.(type) {
		case *message.RequestVote:
			// Allow pre-vote requests that claim an empty log. A voter whose vote does not count, as after a disk loss,
			// sends them to prompt a normally unelectable member to lead temporarily.
			unlisted := body.Pre && body.Last == raft.LogID{}
			voter := s.config.IsVoter(msg.To) || s.m.Configuration().IsVoter(msg.To)
			newest := s.m.Configuration()
			looks := body.Pre && newest.IsVoter(s.m.ID) && mayLead(newest, msg.To)
			h.Check((mayCampaign || unlisted || looks) && voter, name, "m%d asks %s for a vote by %v",
				s.m.Index, msg.To, s.config)
		case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot, *message.TimeoutNow:
			h.Check(s.mayWrite(msg.To), name,
				"m%d sends %T to %s, which is not a member of %v, nor being "+"added, nor just removed",
				s.m.Index, msg.Body, msg.To, s.m.Configuration())
		}
	}
	h.expireRemoved(s)
}

// removedPeer is a peer that the leader has removed. The leader may keep sending it entries and heartbeats for a while,
// so that the peer learns of its removal.
type removedPeer struct {
	id raft.PeerID
	// since is when the last membership change stopped being pending.
	since time.Duration
	// expired is set once the leader must no longer send to the peer.
	expired bool
}

// noteNeeded records the messages that allow a normally unelectable member, such as a witness, to campaign. Both kinds
// come from an electable voter: a pre-vote request with a less up-to-date log, and a granted pre-vote.
func (h *History) noteNeeded(s *step) {
	for _, msg := range s.received {
		if !mayLead(s.config, msg.From) {
			continue
		}
		switch body := msg.Body.(type) {
		case *message.RequestVote:
			if body.Pre && body.Last.Less(s.before.Last) {
				s.m.blockingLife = s.m.Life
			}
		case *message.RequestVoteReply:
			if body.Pre && body.Granted {
				s.m.grantedAt = h.Now - s.m.Suspended
			}
		}
	}
}

// needed reports whether a normally unelectable member may campaign, because its log blocks an electable voter, or
// because such a voter has recently granted it a pre-vote. The checker accepts a grant for 15 election timeouts,
// because an overloaded process may use it for up to 11, and its clock may be slow.
func (h *History) needed(m *Member) bool {
	return m.blockingLife == m.Life ||
		m.grantedAt != 0 && h.Now-m.Suspended-m.grantedAt < 15*h.timeoutOf(m)
}

// timeoutOf returns the longest election timeout that the member has had since its start.
func (h *History) timeoutOf(m *Member) time.Duration {
	return max(h.limits.ElectionTimeout, m.LongestTimeout)
}

func mayLead(c *raft.Configuration, id raft.PeerID) bool {
	p, _ := c.Peer(id)
	return c.IsVoter(id) && p.Priority > raft.NeverLeader
}

// mayWrite reports whether a leader may send entries or heartbeats to a peer.
func (s *step) mayWrite(to raft.PeerID) bool {
	for _, c := range []*raft.Configuration{
		s.config, s.m.Configuration(), s.before.Changing, s.after.Changing,
	} {
		if c != nil {
			if _, ok := c.Peer(to); ok {
				return true
			}
		}
	}
	return slices.ContainsFunc(s.m.removed, func(d removedPeer) bool {
		return d.id == to && !d.expired
	}) || slices.Contains(s.m.requestedVoters(), to)
}

// requestedVoters returns the voters of all changes that the member was asked for and has not
// answered.
func (m *Member) requestedVoters() (ids []raft.PeerID) {
	for _, r := range m.openRequests {
		for _, p := range r.Target.Voters {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// noteRemoved records the peers that the leader has just removed.
func (s *step) noteRemoved() {
	if !s.leads() {
		return
	}
	now := s.m.Configuration()
	for _, p := range s.config.Members() {
		if _, stays := now.Peer(p.ID); !stays {
			s.m.removed = append(s.m.removed, removedPeer{id: p.ID})
		}
	}
}

// expireRemoved marks the removed peers that the leader must no longer contact. The grace period begins when the
// removal is known to be committed. It restarts with each later change, because a leader drops no removed peer while
// a change is pending.
func (h *History) expireRemoved(s *step) {
	if !s.leads() {
		s.m.removed = nil
	}
	pending := max(s.config.Index, s.m.Configuration().Index) > s.before.Committed
	now := h.Now - s.m.Suspended
	for i := range s.m.removed {
		d := &s.m.removed[i]
		if pending || d.since == 0 {
			d.since = now
		}
		d.expired = now-d.since > 2*h.timeoutOf(s.m)
	}
}
