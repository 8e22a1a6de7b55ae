package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file decides what a peer may ask for. The transport proves that a peer is who it says it is;
// what it may do depends on the configurations that this member holds (docs/internals/TRUST.md has
// the table):
//
//   - voters of the newest or of the committed configuration may ask for votes, and lead;
//   - those voters may also raise the term with other messages, and so may peers that a leader is adding;
//   - members of the leader's configuration may propose and read;
//   - everything else, for instance from a removed member, is refused, counted and changes nothing.
//
// Without these checks a removed member, or any process with a valid certificate, could depose the leader or take its
// place.
//
// The checks change one decision of the paper, where a server follows any leader and answers any candidate, whatever
// its own configuration says (thesis §4.1). The paper has a reason: this member may be behind, and not know the
// present voters. The second half of this file handles that case.
//
// Two kinds of member follow any leader. One has never had a leader, and so has no data to protect: it is waiting to be
// added, or its disk was replaced. The other has lost its disk, and the part of the log that it has received so far
// lists it as the only voter, so it has nobody to ask.

// authorize reports whether m's sender is allowed to send m, and drops m if not. Messages from earlier terms are
// harmless and pass, so that their senders learn the current term.
func (c *Core) authorize(m *raft.Message) bool {
	if m.Term < c.term() {
		return true
	}
	reach := max(c.term(), enoughTerms) + maxTermStep
	switch m.Body.(type) {
	case *message.RequestVote: // onRequestVote checks the sender, so that it can tell a removed member of its removal
		return m.Term <= reach || c.dropMessage(m.From, "its term is too far above the current one")
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot, *message.TimeoutNow:
		switch leads := c.leader == m.From; {
		case m.Term == c.term() && c.leader != "" && !leads: // a term has one leader (§5.2)
			return c.dropMessage(m.From, "it claims to lead a term that has another leader")
		// Accept the current leader even if it was removed, so that it can finish transferring leadership.
		case m.Term == c.term() && leads:
		default:
			c.checkUnknownPeer(m)
			if !c.acceptsAsVoter(m.From) {
				return c.dropMessage(m.From, "it claims to lead, but is not a voter of the group")
			}
		}
	default:
		if m.Term == c.term() || c.configuration().Index == 0 || c.knownVoter(m.From) {
			break
		}
		if !c.mayRaiseTerm(m.From) {
			return c.dropMessage(m.From, "it names a later term, but has no vote")
		}
		c.outsiderTermAt = c.now + c.times.outsiderTerm
		reach = c.term() + maxTermStep
	}
	if m.Term > reach {
		// Cap the increase of the term, in case the message is faulty. If its term is genuine, later messages close the
		// gap.
		c.becomeFollower(reach, "", errHigherTerm)
		return c.dropMessage(m.From, "its term is too far above the current one")
	}
	return true
}

// mayRaiseTerm reports whether a message from a non-voter may end the current term. Only a peer that this leader is
// adding to the group may do so. Such a peer may have a later term from its past, and accepts no entries until the
// group has reached that term.
func (c *Core) mayRaiseTerm(from raft.PeerID) bool {
	leaves := func(l leaver) bool { return l.peer.ID == from }
	return c.peer(from) != nil && !slices.ContainsFunc(c.leading.leavers, leaves) &&
		c.now >= c.outsiderTermAt
}

const (
	// These limits keep a faulty message from raising the term to its maximum, 1<<62. One message may add at most
	// maxTermStep, which is enough for the jump that [Core.ResetPeers] causes. As an exception, a voter's message may
	// set any term up to enoughTerms+maxTermStep. A member that is further behind catches up over several messages,
	// whereas a fixed limit would lock it out permanently.
	enoughTerms = 1 << 61
	maxTermStep = 1 << 24
)

// knownVoter reports whether a peer is a voter in the newest known configuration. The last committed configuration
// counts too, because an uncommitted change may be rolled back. But it is ignored if several changes follow it, which
// shows that the commit index is stale after a restart.
func (c *Core) knownVoter(id raft.PeerID) bool {
	conf := c.configuration()
	if newest, _ := c.newestKnown(); conf.IsVoter(id) || newest.IsVoter(id) {
		return true
	}
	before, committed := conf, c.log.ConfigurationAt(c.log.Commit())
	for before.Index > committed.Index && before.SameMembers(conf) {
		// Step back past configurations with the same members. Every new leader appends one.
		before = c.log.ConfigurationAt(before.Index - 1)
	}
	return before.SameMembers(committed) && committed.IsVoter(id) && !c.predatesRecovery(id)
}

// isUnknownPeer reports whether id is not a known voter. It returns false if this member can't tell who the voters are.
func (c *Core) isUnknownPeer(id raft.PeerID) bool {
	conf := c.configuration()
	nobodyToAsk := len(conf.Voters) == 1 && !conf.Joint() && c.voteStatus(c.o.ID).suspended()
	return c.log.Founded() && !nobodyToAsk && !c.knownVoter(id) && !c.o.Foreign && !c.log.Portable()
}

// acceptsAsVoter reports whether a peer may lead this member, or ask for its vote.
func (c *Core) acceptsAsVoter(id raft.PeerID) bool {
	return !c.isUnknownPeer(id) || c.acceptsUnknownPeer(id)
}

// Refused describes a peer whose message was refused, and why.
type Refused struct {
	From raft.PeerID
	Why  string
}

// maxRefused limits how many rejected messages, each with its sender and reason, are kept for the status.
const maxRefused = 16

// dropMessage records an ignored message's sender and reason, for display in the status. It sends no answer, and
// returns false.
func (c *Core) dropMessage(from raft.PeerID, why string) bool {
	c.refusals++
	if r := (Refused{from, why}); len(c.refused) < maxRefused && !slices.Contains(c.refused, r) {
		c.refused = append(c.refused, r)
	}
	return false
}

// An unknown peer is one that claims to lead, or asks for a vote, and that this member does not
// know as a voter. It may be a removed member that lies, or a voter that was added while this
// member was away. So this member asks the voters that it knows, and one of three things happens:
//
//   - A voter sends a newer configuration. This member accepts the voters in that configuration, which may include the
//     peer, until its own log has caught up.
//   - A voter follows a leader, or a quorum has no newer configuration. The group then does not need the peer, which
//     stays refused. Fewer answers are not enough, because those voters may all have missed the same change.
//   - Neither happens within times.peerCheck. The peer is then accepted, as in plain Raft, because there may be no
//     majority without it. With Options.StrictMembership an operator must confirm the peer, unless this member's vote
//     has never counted.
//
// After a forced recovery, a group never accepts an unknown peer from before the recovery: see forced_recovery.go.

// peerCheck tracks this member's attempt to verify an unknown leader or candidate by asking the known voters. It is
// reset on contact with a leader, or once the answers justify rejecting the peer.
type peerCheck struct {
	asked bool
	// waited is the time spent waiting for the voters to verify an unknown leader or candidate. It advances only while
	// unknown peers keep sending requests.
	waited time.Duration
	// answered lists the voters that have sent their configuration. A reply from a voter that has lost its data does
	// not count.
	answered []raft.PeerID
}

// toldConfiguration is the newest configuration that a voter has sent, and the term of its entry.
type toldConfiguration struct {
	raft.Configuration
	term raft.Term
}

// newestKnown returns the current configuration, or a newer one that a voter has sent. Terms are compared first, as
// for logs (§5.4.1), because a deposed leader may have appended a configuration at any index.
func (c *Core) newestKnown() (*raft.Configuration, raft.LogID) {
	own, told := c.log.ConfigurationID(), raft.LogID{Term: c.told.term, Index: c.told.Index}
	if own.Less(told) {
		return &c.told.Configuration, told
	}
	return c.configuration(), own
}

// acceptsUnknownPeer reports whether a peer outside the configuration is accepted as a leader or candidate anyway. That
// happens only after this member has asked the known voters about the peer, and too few have answered in time.
func (c *Core) acceptsUnknownPeer(id raft.PeerID) bool {
	if c.peerCheck.waited < c.times.peerCheck || c.heardLately() || c.predatesRecovery(id) {
		return false
	}
	if c.leftOutOfOldRecovery(id) {
		return false
	}
	return !c.o.StrictMembership || (!c.wasCurrent && (c.neverVoted() || c.namedByOperator(id)))
}

// neverVoted reports whether no configuration records this member's current disk, so that its vote has never counted.
// Such a member may still be catching up, and have a very old configuration.
func (c *Core) neverVoted() bool {
	listed := func(k *raft.Configuration) bool {
		return message.SameDataDir(c.log.Incarnation(), k.Incarnation(c.o.ID))
	}
	return c.log.NewestConfiguration(listed) == nil
}

// namedByOperator reports whether the operator has vouched for an unknown peer, by restarting this member with an
// updated Options.Peers that lists the peer as a voter. A former voter does not qualify.
func (c *Core) namedByOperator(id raft.PeerID) bool {
	given := &c.o.Peers
	return given.IsVoter(id) && given.Origin != c.configuration().Origin && !c.log.EverVoter(id)
}

// checkUnknownPeer is called when a peer claims to lead, or asks for a vote. If the peer is unknown, this member asks
// the known voters about it. It keeps asking even after it has accepted the peer, because voters that were down may
// come back and answer.
func (c *Core) checkUnknownPeer(m *raft.Message) {
	if !c.isUnknownPeer(m.From) {
		return
	}
	vote, _ := m.Body.(*message.RequestVote)
	pause := c.o.HeartbeatInterval
	// A removed member asks about unknown candidates less often. Otherwise two removed members would flood the voters
	// with questions about each other.
	if vote != nil && (c.removed() || c.leftOut()) {
		pause = c.times.removedPause
	}
	if c.askedAt == 0 || c.now-c.askedAt >= pause {
		c.askMembers()
	}
	if (vote == nil || !vote.Pre) && c.acceptsUnknownPeer(m.From) {
		c.acceptedUnknown = m.From
	}
}

// timeAskingSince returns how much of the time since a request counts as waiting for its answers. The time is capped, because
// a long gap means that this member had stopped asking.
func (c *Core) timeAskingSince(askedAt time.Duration) time.Duration {
	return min(c.now-askedAt, 2*c.o.ElectionTimeout)
}

// askMembers asks the known voters for their configurations. If this member has a leader, only voters with a newer
// configuration reply.
func (c *Core) askMembers() {
	question := &message.AskMembers{Addr: c.o.Addr}
	if c.isMember() {
		question.Addr, _ = c.Address(c.o.ID)
	}
	switch d := &c.peerCheck; {
	case c.heardLately():
		question.Newest = c.configuration().Index
	case d.asked:
		d.waited += c.timeAskingSince(c.askedAt)
	default:
		d.asked = true
	}
	// The only voter needs no answer, unless it can't lead: a forced recovery on another member may then be its way out.
	if !c.log.LacksState() {
		c.endPeerCheck(false)
	}
	c.askedAt = max(c.now, 1)
	c.eachVoter(func(id raft.PeerID) { c.send(id, question) })
	newest, _ := c.newestKnown()
	// If a peer has sent a newer configuration, ask its voters too. They may know of an even newer one.
	for _, p := range newest.Voters {
		if p.ID != c.o.ID && !c.configuration().IsVoter(p.ID) {
			c.send(p.ID, question)
		}
	}
}

// onAskMembers sends this member's configuration to any peer that asks. Even a removed peer gets it, because that peer
// must recognize the current voters in order to rejoin.
func (c *Core) onAskMembers(from raft.PeerID, b *message.AskMembers) {
	conf, last := c.configuration(), c.log.Last()
	if conf.Index > b.Newest && c.log.KnowsConfiguration() {
		c.rememberAddr(from, b.Addr)
		answer := &message.Members{
			Configuration: conf.Clone(), Last: last, Led: c.heardLately() && last.Term == c.term(),
		}
		if led := c.log.LastLed(); led != last {
			answer.LastLed, answer.LedUnder = led, c.log.LedUnder().Term
		}
		c.send(from, answer)
	}
}

// onMembers handles a peer's answer to askMembers.
func (c *Core) onMembers(m *raft.Message, b *message.Members) {
	if c.noteSurvivor(m.From, b) && !c.knownVoter(m.From) {
		return
	}
	if c.learnConfiguration(m.From, b) {
		return
	}
	if !c.knownVoter(m.From) {
		c.dropMessage(m.From, "it sends a configuration, but is not a voter of the group")
		return
	}
	_, known := c.newestKnown()
	sent := raft.LogID{Term: b.Last.Term, Index: b.Configuration.Index}
	if known.Less(sent) {
		c.told = toldConfiguration{b.Configuration.Clone(), sent.Term}
	}
	c.countAnswer(raft.Incarnation{ID: m.From, Number: m.Envelope.Incarnation}, b.Led)
}

// countAnswer records a voter's answer about an unknown leader or candidate.
func (c *Core) countAnswer(from raft.Incarnation, led bool) {
	d := &c.peerCheck
	newest, _ := c.newestKnown()
	if !d.asked || !newest.IsVoter(from.ID) || !newest.Counts(from.ID, from.Number) {
		return
	}
	if !slices.Contains(d.answered, from.ID) {
		d.answered = append(d.answered, from.ID)
	}
	c.endPeerCheck(led)
}

// endPeerCheck ends the check if a voter has reported a leader, or if a quorum knows no newer configuration. The unknown peer
// then stays rejected.
func (c *Core) endPeerCheck(led bool) {
	d := &c.peerCheck
	newest, _ := c.newestKnown()
	nothingNewer := func(id raft.PeerID) bool {
		if id == c.o.ID {
			return c.log.KnowsConfiguration() && newest.Counts(id, c.log.Incarnation())
		}
		return slices.Contains(d.answered, id)
	}
	if led || ballotbox.Agreed(newest, nothingNewer) {
		*d = peerCheck{}
	}
}
