package roster

import (
	"slices"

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

// Authorize reports whether m's sender is allowed to send m, and drops m if not. Messages from earlier terms are
// harmless and pass, so that their senders learn the current term.
func (v *View) Authorize(m *raft.Message) bool {
	if m.Term < v.log.Term() {
		return true
	}
	reach := max(v.log.Term(), EnoughTerms) + MaxTermStep
	switch m.Body.(type) {
	case *message.RequestVote: // the core checks the sender, so that it can tell a removed member of its removal
		return m.Term <= reach || v.DropMessage(m.From, "its term is too far above the current one")
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot, *message.TimeoutNow:
		switch leads := v.member.Leader() == m.From; {
		case m.Term == v.log.Term() && v.member.Leader() != "" && !leads: // a term has one leader (§5.2)
			return v.DropMessage(m.From, "it claims to lead a term that has another leader")
		// Accept the current leader even if it was removed, so that it can finish transferring leadership.
		case m.Term == v.log.Term() && leads:
		default:
			v.checkUnknownPeer(m)
			if !v.AcceptsAsVoter(m.From) {
				return v.DropMessage(m.From, "it claims to lead, but is not a voter of the group")
			}
		}
	default:
		if m.Term == v.log.Term() || v.configuration().Index == 0 || v.KnownVoter(m.From) {
			break
		}
		// A peer that is being added may have a later term from its past, and accepts no entries until the group has reached it.
		if !v.member.Keeps(m.From) || !v.MayEndTerm() {
			return v.DropMessage(m.From, "it names a later term, but has no vote")
		}
		reach = v.log.Term() + MaxTermStep
	}
	if m.Term > reach {
		// Cap the increase of the term, in case the message is faulty. If its term is genuine, later messages close the
		// gap.
		v.member.StepDown(reach, ErrHigherTerm)
		return v.DropMessage(m.From, "its term is too far above the current one")
	}
	return true
}

// OutsiderPause is the number of election timeouts that must pass between two terms that peers without a vote end.
const OutsiderPause = 10

// MayEndTerm reports whether a peer without a vote may now make this leader step down. If so, it begins the next pause.
func (v *View) MayEndTerm() bool {
	if v.now < v.outsiderTermAt {
		return false
	}
	v.outsiderTermAt = v.now + v.times.outsiderTerm
	return true
}

// These limits keep a faulty message from raising the term to its maximum, 1<<62. A member that is further behind catches up over
// several messages, whereas a fixed limit would lock it out permanently.
const (
	// MaxTermStep is the most that one message may add to the term. It is enough for the jump that a forced recovery causes.
	MaxTermStep = 1 << 24
	// EnoughTerms is an exception: a voter's message may set any term up to EnoughTerms+MaxTermStep.
	EnoughTerms = 1 << 61
)

// KnownVoter reports whether a peer is a voter in the newest known configuration. The last committed configuration
// counts too, because an uncommitted change may be rolled back. But it is ignored if several changes follow it, which
// shows that the commit index is stale after a restart.
func (v *View) KnownVoter(id raft.PeerID) bool {
	conf := v.configuration()
	if newest, _ := v.NewestKnown(); conf.IsVoter(id) || newest.IsVoter(id) {
		return true
	}
	before, committed := conf, v.log.ConfigurationAt(v.log.Commit())
	for before.Index > committed.Index && before.SameMembers(conf) {
		// Step back past configurations with the same members. Every new leader appends one.
		before = v.log.ConfigurationAt(before.Index - 1)
	}
	return before.SameMembers(committed) && committed.IsVoter(id) && !v.predatesRecovery(id)
}

// isUnknownPeer reports whether id is not a known voter. It returns false if this member can't tell who the voters are.
func (v *View) isUnknownPeer(id raft.PeerID) bool {
	conf := v.configuration()
	nobodyToAsk := len(conf.Voters) == 1 && !conf.Joint() && v.isUnlisted()
	return v.log.Founded() && !nobodyToAsk && !v.KnownVoter(id) && v.can(PeerChecks)
}

// AcceptsAsVoter reports whether a peer may lead this member, or ask for its vote.
func (v *View) AcceptsAsVoter(id raft.PeerID) bool {
	return !v.isUnknownPeer(id) || v.acceptsUnknownPeer(id)
}

// Refused describes a peer whose message was refused, and why.
type Refused struct {
	From raft.PeerID
	Why  string
}

// maxRefused limits how many rejected messages, each with its sender and reason, are kept for the status.
const maxRefused = 16

// DropMessage records an ignored message's sender and reason, for display in the status. It sends no answer, and
// returns false.
func (v *View) DropMessage(from raft.PeerID, why string) bool {
	v.refusals++
	if r := (Refused{from, why}); len(v.refused) < maxRefused && !slices.Contains(v.refused, r) {
		v.refused = append(v.refused, r)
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
//   - Neither happens within times.inquiry. The peer is then accepted, as in plain Raft, because there may be no
//     majority without it. With Options.StrictMembership an operator must confirm the peer, unless this member's vote
//     has never counted.
//
// After a forced recovery, a group never accepts an unknown peer from before the recovery: see recoveries.go.

// toldConfiguration is the newest configuration that a voter has sent, and the term of its entry.
type toldConfiguration struct {
	raft.Configuration
	term raft.Term
}

// NewestKnown returns the current configuration, or a newer one that a voter has sent. Terms are compared first, as
// for logs (§5.4.1), because a deposed leader may have appended a configuration at any index.
func (v *View) NewestKnown() (*raft.Configuration, raft.LogID) {
	own, told := v.log.ConfigurationID(), raft.LogID{Term: v.told.term, Index: v.told.Index}
	if own.Less(told) {
		return &v.told.Configuration, told
	}
	return v.configuration(), own
}

// acceptsUnknownPeer reports whether a peer outside the configuration is accepted as a leader or candidate anyway. That
// happens only after this member has asked the known voters about the peer, and too few have answered in time.
func (v *View) acceptsUnknownPeer(id raft.PeerID) bool {
	if !v.peerCheck.hasTimedOut(&v.times) || v.member.HeardLately() || v.predatesRecovery(id) {
		return false
	}
	if v.leftOutOfOldRecovery(id) {
		return false
	}
	return !v.o.StrictMembership || (!v.wasCurrent && (v.neverVoted() || v.namedByOperator(id)))
}

// neverVoted reports whether no configuration records this member's current disk, so that its vote has never counted.
// Such a member may still be catching up, and have a very old configuration.
func (v *View) neverVoted() bool {
	listed := func(k *raft.Configuration) bool {
		return message.SameDataDir(v.log.Incarnation(), k.Incarnation(v.o.ID))
	}
	return v.log.NewestConfiguration(listed) == nil
}

// namedByOperator reports whether the operator has vouched for an unknown peer, by restarting this member with an
// updated Options.Peers that lists the peer as a voter. A former voter does not qualify.
func (v *View) namedByOperator(id raft.PeerID) bool {
	given := &v.o.Peers
	return given.IsVoter(id) && given.Origin != v.configuration().Origin && !v.log.EverVoter(id)
}

// checkUnknownPeer is called when a peer claims to lead, or asks for a vote. If the peer is unknown, this member asks
// the known voters about it. It keeps asking even after it has accepted the peer, because voters that were down may
// come back and answer.
func (v *View) checkUnknownPeer(m *raft.Message) {
	if !v.isUnknownPeer(m.From) {
		return
	}
	vote, _ := m.Body.(*message.RequestVote)
	pause := v.times.heartbeat
	// A removed member asks about unknown candidates less often. Otherwise two removed members would flood the voters
	// with questions about each other.
	if vote != nil && (v.member.Removed() || v.member.LeftOut()) {
		pause = v.times.removedPause
	}
	if v.peerCheck.mayRepeat(v.now, pause) {
		v.askMembers()
	}
	if (vote == nil || !vote.Pre) && v.acceptsUnknownPeer(m.From) {
		v.acceptedUnknown = m.From
	}
}

// askMembers asks the known voters for their configurations. If this member has a leader, only voters with a newer
// configuration reply.
func (v *View) askMembers() {
	question := &message.AskMembers{Addr: v.o.Addr}
	if v.isMember() {
		question.Addr, _ = v.Address(v.o.ID)
	}
	if v.member.HeardLately() {
		question.Newest, v.peerCheck.askedAt = v.configuration().Index, max(v.now, 1)
	} else {
		v.peerCheck.noteQuestion(v.now, &v.times)
	}
	// The only voter needs no answer, unless it can't lead: a forced recovery on another member may then be its way out.
	if !v.log.LacksState() {
		v.endPeerCheck(false)
	}
	v.eachVoter(func(id raft.PeerID) { v.send(id, question) })
	newest, _ := v.NewestKnown()
	// If a peer has sent a newer configuration, ask its voters too. They may know of an even newer one.
	for _, p := range newest.Voters {
		if p.ID != v.o.ID && !v.configuration().IsVoter(p.ID) {
			v.send(p.ID, question)
		}
	}
}

// onAskMembers sends this member's configuration to any peer that asks. Even a removed peer gets it, because that peer
// must recognize the current voters in order to rejoin.
func (v *View) onAskMembers(from raft.PeerID, b *message.AskMembers) {
	conf, last := v.configuration(), v.log.Last()
	if conf.Index > b.Newest && v.log.KnowsConfiguration() {
		v.rememberAddr(from, b.Addr)
		answer := &message.Members{
			Configuration: conf.Clone(), Last: last, Led: v.member.HeardLately() && last.Term == v.log.Term(),
		}
		if led := v.log.LastLed(); led != last {
			answer.LastLed, answer.LedUnder = led, v.log.LedUnder().Term
		}
		v.send(from, answer)
	}
}

// onMembers handles a peer's answer to askMembers.
func (v *View) onMembers(m *raft.Message, b *message.Members) {
	if v.noteSurvivor(m.From, b) && !v.KnownVoter(m.From) {
		return
	}
	if v.learnConfiguration(m.From, b) {
		return
	}
	if !v.KnownVoter(m.From) {
		v.DropMessage(m.From, "it sends a configuration, but is not a voter of the group")
		return
	}
	_, known := v.NewestKnown()
	sent := raft.LogID{Term: b.Last.Term, Index: b.Configuration.Index}
	if known.Less(sent) {
		v.told = toldConfiguration{b.Configuration.Clone(), sent.Term}
	}
	v.countAnswer(raft.Incarnation{ID: m.From, Number: m.Envelope.Incarnation}, b.Led)
}

// countAnswer records a voter's answer about an unknown leader or candidate.
func (v *View) countAnswer(from raft.Incarnation, led bool) {
	newest, _ := v.NewestKnown()
	if !v.peerCheck.isOpen || !newest.IsVoter(from.ID) || !newest.Counts(from.ID, from.Number) {
		return
	}
	if !slices.Contains(v.answered, from.ID) {
		v.answered = append(v.answered, from.ID)
	}
	v.endPeerCheck(led)
}

// endPeerCheck ends the check if a voter has reported a leader, or if a quorum knows no newer configuration. The unknown peer
// then stays rejected.
func (v *View) endPeerCheck(led bool) {
	newest, _ := v.NewestKnown()
	nothingNewer := func(id raft.PeerID) bool {
		if id == v.o.ID {
			return v.log.KnowsConfiguration() && newest.Counts(id, v.log.Incarnation())
		}
		return slices.Contains(v.answered, id)
	}
	if led || ballotbox.Agreed(newest, nothingNewer) {
		v.resetPeerCheck()
	}
}

// resetPeerCheck forgets the wait and the answers, but not the time of the last question, which limits the rate of questions.
func (r *Roster) resetPeerCheck() {
	r.peerCheck, r.answered = inquiry{askedAt: r.peerCheck.askedAt}, nil
}

// learnConfiguration adopts a peer's configuration in place of one that was lost with a damaged snapshot, and reports
// whether it did. The peer's last entry must be in this member's log, or directly precede it. By Log Matching (§5.3),
// the peer's configuration is then the one that was lost.
func (v *View) learnConfiguration(from raft.PeerID, b *message.Members) bool {
	term, ok := v.log.TermAt(b.Last.Index)
	if v.log.KnowsConfiguration() || !ok || term != b.Last.Term || !v.AcceptsAsVoter(from) ||
		b.Configuration.Index >= v.log.First() || b.Configuration.Index < v.configuration().Index {
		return false
	}
	v.log.Relearn(b.Configuration)
	return true
}
