package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The transport proves that a peer is who it says it is. What the peer may ask for is decided here,
// by the configurations that this member holds (docs/internals/TRUST.md has the table):
//
//   - voters of the newest or of the committed configuration may ask for votes, and lead;
//   - they may raise the term in other ways, and so may peers that a leader is adding to the group;
//   - members of the leader's configuration may propose and read;
//   - everything else, for instance from a removed member, is refused, counted and changes nothing.
//
// But this member may be behind, and not know the present voters: see identity_doubt.go.
//
// A member that never had a leader has nothing to lose, and follows any leader. It waits to be
// added, or its disk was replaced and its list of first peers is out of date. If it was the group's
// only voter once, that remains so until the log names another: it has nobody to ask, and with its
// new directory it has no vote yet.

const (
	// No message may use up the terms, of which package transport carries those up to 1<<62. So one
	// message raises the term to enoughTerms at most, or by maxTermStep if the term is higher already
	// or the sender has no vote. [Core.ResetPeers] skips fewer terms. A member that was away catches
	// up with any number of terms in this way; a limit to how far it may be behind would keep it out
	// for good.
	enoughTerms = 1 << 61
	maxTermStep = 1 << 24
)

// knownVoter reports whether a peer is a voter as far as this member knows: by the newest
// configuration or, until that is known to be committed, by the one before it, which may come into
// force again. After a restart the last configuration that is known to be committed may be much
// older, and name voters that were removed since. Then it does not count.
func (c *Core) knownVoter(id raft.PeerID) bool {
	conf := c.configuration()
	if newest, _ := c.newestKnown(); conf.IsVoter(id) || newest.IsVoter(id) {
		return true
	}
	before, committed := conf, c.tail.ConfigurationAt(c.box.Commit())
	for before.Index > committed.Index && before.SameMembers(conf) {
		before = c.tail.ConfigurationAt(before.Index - 1) // new leaders may have repeated the newest
	}
	return before.SameMembers(committed) && committed.IsVoter(id) && !c.predatesRecovery(id)
}

// isUnknownPeer reports whether this member can tell who may lead it, and a peer is not among them.
func (c *Core) isUnknownPeer(id raft.PeerID) bool {
	conf := c.configuration()
	nobodyToAsk := len(conf.Voters) == 1 && !conf.Joint() && c.voteStatus(c.o.ID).suspended()
	return c.founded() && !nobodyToAsk && !c.knownVoter(id) && !c.o.Foreign && !c.portable()
}

// acceptsAsVoter reports whether a peer may lead this member, or ask for its vote.
func (c *Core) acceptsAsVoter(id raft.PeerID) bool {
	return !c.isUnknownPeer(id) || c.acceptsUnknownPeer(id)
}

// authorize reports whether the sender of a message may send it in its term. If not, the message is
// refused. A message of an earlier term passes: it changes nothing, and is answered with the
// current term.
func (c *Core) authorize(m *raft.Message) bool {
	if m.Term < c.term() {
		return true
	}
	reach := max(c.term(), enoughTerms) + maxTermStep
	switch m.Body.(type) {
	case *message.RequestVote: // onRequestVote decides, because it tells removed members so
		return m.Term <= reach || c.refuse(m.From, "its term is too far above the current one")
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot, *message.TimeoutNow:
		switch leads := c.leader == m.From; {
		case m.Term == c.term() && c.leader != "" && !leads: // a term has one leader (§5.2)
			return c.refuse(m.From, "it claims to lead a term that has another leader")
		case m.Term == c.term() && leads: // even once its own removal is committed: it hands over
		default:
			if c.checkUnknownPeer(m); !c.acceptsAsVoter(m.From) {
				return c.refuse(m.From, "it claims to lead, but is not a voter of the group")
			}
		}
	default:
		if m.Term == c.term() || c.configuration().Index == 0 || c.knownVoter(m.From) {
			break
		}
		if !c.mayRaiseTerm(m.From) {
			return c.refuse(m.From, "it names a later term, but has no vote")
		}
		c.outsiderTermAt = c.now + c.times.outsiderTerm
		reach = c.term() + maxTermStep
	}
	if m.Term > reach {
		c.becomeFollower(reach, "", errHigherTerm) // the next message takes it further
		return c.refuse(m.From, "its term is too far above the current one")
	}
	return true
}

// mayRaiseTerm reports whether a message from a peer without a vote may end the current term. A
// peer that this leader is adding to the group may: it may have kept a later term from its past,
// and it takes no entries until the group has reached that term.
func (c *Core) mayRaiseTerm(from raft.PeerID) bool {
	leaves := func(l leaver) bool { return l.peer.ID == from }
	return c.peer(from) != nil && !slices.ContainsFunc(c.leading.leavers, leaves) &&
		c.now >= c.outsiderTermAt
}

// Refused describes a peer that asked for more than it may.
type Refused struct {
	From raft.PeerID
	Why  string
}

// maxRefused bounds the refusals that are remembered.
const maxRefused = 16

// refuse counts a message that is ignored, and remembers its sender and the reason. It returns
// false.
func (c *Core) refuse(from raft.PeerID, why string) bool {
	c.refusals++
	if r := (Refused{from, why}); len(c.refused) < maxRefused && !slices.Contains(c.refused, r) {
		c.refused = append(c.refused, r)
	}
	return false
}
