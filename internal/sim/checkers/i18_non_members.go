package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// nonMembers checks invariant I18 (§6, thesis §4.2): servers outside the current configuration do not disrupt the
// cluster.
//
// A member may campaign only if it is a voter in its latest configuration. While that configuration is uncommitted,
// being a voter in the previous one is enough.
//
// Witnesses and voters with the priority NeverLeader may request pre-votes from normal voters, but may become
// candidates only as a last resort; see History.needed.
//
// A leader may replicate only to members, to peers that are being added, and to peers that were removed within the last
// two election timeouts.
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
	// Check a candidate only when it starts to campaign. It is no violation if the candidate later learns from a
	// snapshot that it is no longer a voter.
	campaigns = campaigns && s.before.Role != s.after.Role
	h.Check(mayCampaign || !campaigns, name, "m%d becomes %v, and is not electable by %v", s.m.Index,
		s.after.Role, s.config)
	s.noteRemoved()
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		switch body := msg.Body.(type) {
		case *message.RequestVote:
			// Allow a pre-vote request with an empty log, because it is no real campaign. A voter that has lost its
			// disk sends it to ask a witness or a NeverLeader voter to lead temporarily.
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
	// since is when the most recent membership change ended.
	since time.Duration
	// expired is set once the leader must no longer send to the peer.
	expired bool
}

// noteNeeded records the two events that allow a witness or a NeverLeader voter to campaign as a last resort. Either a
// normal voter grants it a pre-vote, or a normal voter with an older log asks it for one.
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

// needed reports whether m may campaign even as a witness or with priority NeverLeader. It may after rejecting a normal
// voter for its older log, or soon after a normal voter has granted it a pre-vote.
//
// "Soon" is 15 election timeouts: up to 11 for an overloaded member, plus a margin for a slow clock.
func (h *History) needed(m *Member) bool {
	return m.blockingLife == m.Life ||
		(m.grantedAt != 0 && h.Now-m.Suspended-m.grantedAt < 15*h.timeoutOf(m))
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

// requestedVoters returns the IDs of all peers that would be voters after any of the member's pending membership
// changes.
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

// expireRemoved marks the removed peers that the leader must stop contacting. A peer expires two election timeouts
// after its removal commits. Each later membership change restarts that period, because a leader keeps contacting
// removed peers while any change is uncommitted.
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
