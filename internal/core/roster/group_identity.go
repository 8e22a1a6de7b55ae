package roster

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Group identity separates groups that have the same name and addresses, which happens when operators reuse them.
// Every configuration carries the identity, which has two parts:
//
//   - The origin is a checksum of the initial peer list and, after an import, of the backup. It separates members
//     that were not meant for the same group.
//   - The life ID is a random number that the first leader draws, like a cluster ID. It separates groups that were
//     bootstrapped from the same origin, one after the other.
//
// Without an identity, members of two groups would follow each other's leaders. Two groups have different entries under
// the same terms and indexes, which the consistency check (§5.3) can't detect.
//
// Two rules differ from the paper. A message with another identity is ignored, whatever its term, and both
// sides report the mismatch. And a group's first leader appends no command until its life ID is committed.
//
// The wait is needed because the first leader may fail before its entry is committed, and the next leader then draws
// another life ID. So an uncommitted life ID is tentative, and may be replaced. Members forget the commit index at a
// restart. But thanks to the wait, any command in the log proves that the life ID is committed, so a member with data
// never gives up its ID.
//
// See the core's founding.go for the first election, and unknown_peers.go for the checks on peers of the same group. Docs:
// docs/internals/decisions/0015-a-group-knows-itself.md.

var errSuperseded = errors.New("this member bootstrapped its group a second time, and the original group still exists")

// The functions below add the group's identity to outgoing messages, and check it in incoming ones.

// Identify adds the group's identity to a message. Until the group's random ID is known to be committed, it may change,
// so only leaders and candidates send it.
func (v *View) Identify(m *raft.Message) {
	conf, asks := v.configuration(), v.leads()
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		b.Origin = conf.Origin
	case *message.Heartbeat:
		b.Origin = conf.Origin
	case *message.RequestVote:
		b.Origin, asks = conf.Origin, true
	}
	if e := &m.Envelope; e.Understands > envelope.Revision0 {
		_, located := m.Body.(*message.Located)
		_, members := m.Body.(*message.Members)
		if located || members || originOf(m.Body) != 0 || senderAddr(m.Body) != "" {
			e.Incarnation = v.log.Incarnation()
		}
		_, e.Member = conf.Peer(m.To)
		e.Recovered = uint64(conf.Recovery.Term)
		e.Tentative = v.log.TentativeFrom() != 0
		if asks || !e.Tentative {
			e.Life = conf.Life
		}
	}
}

// originOf returns the sender's origin, the checksum of its group's initial peer list. It returns 0 if the message
// carries none.
func originOf(body raft.Body) uint32 {
	switch b := body.(type) {
	case *message.AppendEntries:
		return b.Origin
	case *message.Heartbeat:
		return b.Origin
	case *message.RequestVote:
		return b.Origin
	case *message.Members:
		return b.Configuration.Origin
	case *message.InstallSnapshot:
		return b.Meta.Configuration.Origin
	}
	return 0
}

// ClaimsToLead reports whether m is an AppendEntries, Heartbeat or InstallSnapshot, which only a leader sends.
func ClaimsToLead(m *raft.Message) bool {
	switch m.Body.(type) {
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot:
		return true
	}
	return false
}

// checkIdentity returns false if m must be dropped, because it may come from a different group with the same name. A
// member without a group may join the sender's group.
func (v *View) checkIdentity(m *raft.Message) bool {
	hello, _ := m.Body.(*message.Hello)
	switch {
	case v.withholdsLife(m):
		v.answerAt(m, &message.Hello{})
	case hello != nil && hello.Mismatched:
		v.noteMismatch(m.From, otherGroup)
	case hello != nil && hello.Doubts:
		v.noteMismatch(m.From, doubting)
	case v.mayBeOtherDeployment(m):
	case v.otherOrigin(m) && !v.dropFirstPeers(m), v.otherLife(m):
		v.onMismatch(m)
	default:
		if len(v.mismatches) > 0 && m.Envelope.Life != 0 && m.Envelope.Life == v.log.Life() {
			v.forgetMismatch(m.From)
		}
		return true
	}
	return false
}

// withholdsLife reports whether a leader's entries have left no room for the envelope, and so for the group's random ID. A
// member that already has a group must then request the ID, and check it before following the leader.
func (v *View) withholdsLife(m *raft.Message) bool {
	b, ok := m.Body.(*message.AppendEntries)
	if !ok {
		return false
	}
	if b.Probe == 0 && m.From == v.member.Leader() && m.Term == v.log.Term() {
		// The leader's identity was already checked, when this member accepted its first AppendEntries of this term.
		return false
	}
	return m.Envelope.Revision == envelope.Revision0 && m.Envelope.Understands > envelope.Revision0 &&
		(v.log.Founded() || v.log.Life() != 0)
}

func (v *View) otherOrigin(m *raft.Message) bool {
	theirs, own := originOf(m.Body), cmp.Or(v.configuration().Origin, v.o.Origin)
	return theirs != 0 && own != 0 && theirs != own
}

// otherLife reports whether the random group ID in m shows that the sender is in a different group. A directory of an
// early release or of another library has no such ID. So a missing ID is a mismatch only if the group with the ID was
// bootstrapped without the member that lacks it.
func (v *View) otherLife(m *raft.Message) bool {
	theirs, own := m.Envelope.Life, v.log.Life()
	switch {
	case theirs == own:
		return false
	case own == 0:
		return theirs&raftlog.LifeFounded != 0 && theirs != v.log.FormerLife() && originOf(m.Body) != 0 &&
			v.isMember() && !v.isUnlisted() &&
			!v.configuration().Counts(m.From, m.Envelope.Incarnation)
	case theirs == 0:
		return v.loneFounder() && ClaimsToLead(m) && originOf(m.Body) != 0 &&
			!v.log.EverVoter(m.From) && !v.predatesRecovery(m.From)
	}
	return v.log.TentativeFrom() == 0
}

// dropTentativeLife truncates the entries of a failed bootstrap. They are recognized by an uncommitted group ID that
// differs from the leader's ID for the group in m. The AppendEntries consistency check can miss them, because their
// terms and indexes may match the leader's.
func (v *View) dropTentativeLife(m *raft.Message) {
	if m.Envelope.Life == 0 || m.Envelope.Life == v.log.Life() || !ClaimsToLead(m) {
		return
	}
	if from := v.log.TentativeFrom(); from != 0 {
		v.member.StepDown(v.log.Term(), nil)
		v.member.Discard(from)
	}
}

// onMismatch handles a message from another group of the same name. It records the mismatch, and
// tells the sender.
func (v *View) onMismatch(m *raft.Message) {
	// The sender may only have an uncommitted group ID from a failed bootstrap of this group.
	mayBeOwn := m.Envelope.Tentative && !v.otherOrigin(m)
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && v.log.Founded() {
		// The sender may be trying to bootstrap a group that already exists. Send a refusal, which blocks the
		// bootstrap. If the request were just dropped, members without data could form a second group.
		v.member.RefusedCandidate(m.From)
		v.answerAt(m, &message.RequestVoteReply{Pre: true, Asked: m.Term, Removed: mayBeOwn && v.log.HasRemoved(m.From, b.Last)})
		if b.Last == FirstPeersOnly && v.member.Leader() != "" {
			// Don't report a group mismatch. The sender merely restarted with an empty disk and an updated peer list,
			// and will follow our leader.
			return
		}
	}
	if mayBeOwn {
		// Don't report a group mismatch. The sender will follow our leader, unless it was removed.
		return
	}
	v.noteMismatch(m.From, otherGroup)
	if originOf(m.Body) != 0 && v.can(Lives) {
		v.answerAt(m, &message.Hello{Mismatched: true})
	}
	if v.meetsOldGroup(m) {
		// This member has accidentally bootstrapped a duplicate group, and must never lead again. Step down, and change
		// the data directory ID. That invalidates the member's vote even after a restart, but keeps its log.
		v.member.StepDown(v.log.Term(), errSuperseded)
		v.member.RenewIncarnation()
	}
}

// mismatch records a peer that has sent a message, but belongs to a different group with the same name, or may do so.
type mismatch struct {
	id   raft.PeerID
	kind mismatchKind
	// until is when the record expires.
	until time.Duration
}

// mismatchKind says what is known about a peer's group.
type mismatchKind uint8

const (
	// otherGroup means that there is evidence for another group.
	otherGroup mismatchKind = iota
	// doubted means that this member is empty, and can't prove that the peer is in its group; see other_deployments.go.
	doubted
	// doubting means that the peer has said so about this member.
	doubting
)

// maxMismatches limits how many peers a member remembers as belonging to another group with the same name.
const maxMismatches = 16

func (v *View) noteMismatch(id raft.PeerID, kind mismatchKind) {
	v.forgetMismatch(id)
	newest := v.mismatches[max(len(v.mismatches)+1-maxMismatches, 0):]
	lifetime := v.times.doubt
	if kind == otherGroup {
		lifetime = v.times.mismatch
	}
	v.mismatches = append(newest, mismatch{id, kind, v.now + lifetime})
}

func (v *View) forgetMismatch(id raft.PeerID) {
	v.mismatches = slices.DeleteFunc(v.mismatches, func(m mismatch) bool { return m.id == id })
}

// WarningEnd returns when the next mismatch or doubt expires. A sleeping member must wake then, to update its status.
func (v *View) WarningEnd() time.Duration {
	at := time.Duration(math.MaxInt64)
	for _, m := range v.mismatches {
		if m.until > v.now {
			at = min(at, m.until)
		}
	}
	return at
}

// MismatchedPeers returns, in sorted order, the recent senders that belong to a different group with the same name.
func (v *View) MismatchedPeers() []raft.PeerID { return v.recentMismatches(otherGroup) }

func (v *View) recentMismatches(kind mismatchKind) (list []raft.PeerID) {
	for _, m := range v.mismatches {
		if m.kind == kind && v.now < m.until {
			list = append(list, m.id)
		}
	}
	slices.Sort(list)
	return list
}
