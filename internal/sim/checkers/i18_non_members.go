package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// nonMembers is I18 (§6, thesis §4.2): servers that are not in the current configuration do not
// disrupt the cluster.
//
// A member campaigns only if it is an electable voter in its current configuration, or in an earlier one whose
// replacement it does not know to be committed. A voter with the priority NeverLeader, or a witness, may also campaign
// when perhaps nobody else can win. That is the case after it has refused an electable candidate with a shorter log, or
// has just got an electable voter's pre-vote. Until then it asks only electable voters, and only for pre-votes.
//
// A leader writes only to members, to peers that are being added, and for two election timeouts to
// those that it has removed.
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
	// A member that already campaigns may learn from a snapshot that it has no vote.
	campaigns = campaigns && s.before.Role != s.after.Role
	h.Check(mayCampaign || !campaigns, name, "m%d becomes %v, and is not electable by %v", s.m.Index,
		s.after.Role, s.config)
	s.noteRemoved()
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		switch body := msg.Body.(type) {
		case *message.RequestVote:
			// A voter whose incarnation is not recorded sends a pre-vote request that claims an empty log. This prompts
			// another member to campaign as interim leader.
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

// removedPeer is a peer that the leader has removed. The leader may write to it for a while, so
// that it learns of its removal.
type removedPeer struct {
	id raft.PeerID
	// since is when the last membership change stopped being pending.
	since time.Duration
	// expired is set once the leader must no longer send to the peer.
	expired bool
}

// noteNeeded records the two signs that the member is needed as an interim leader: its longer log blocks an electable
// voter, or such a voter grants it a pre-vote.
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

// needed reports whether a member has a reason to campaign as an interim leader. In an overloaded Host a granted
// pre-vote counts for up to eleven election timeouts, on a clock that may be slow.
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
