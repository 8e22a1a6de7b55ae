package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Forced recovery brings back a group that has lost its quorum for good. An operator names the new voters on a
// survivor ([Core.ResetPeers], called a reset below), which excludes the other voters.
//
// Without it such a group could never commit again, not even a change of its membership.
//
// It breaks a rule of the paper on purpose: a configuration is appended without a leader or a quorum, so committed
// entries may be lost. The rest of this file limits the damage. It changes how logs are compared in the next
// election, and stops the members that were excluded if they return.

// ResetSkip is the range from which a forced recovery draws the number of terms to skip. If the lost members are
// still running, they may have moved on to the next terms. An entry with the same term and index as one of theirs
// would violate Log Matching (§5.3), and the logs would differ unnoticed.
const ResetSkip = 1 << 20

// ResetPeers replaces the membership with voters, without asking any other member. It is for a group that has lost
// its quorum for good. Committed entries that are not in this member's log are lost, so it should be called on the
// survivor with the longest log. The other voters must have data, too: a member that was never added has no vote.
//
// The reset goes through the log, with an entry and a term such as a leader of a later term would
// have written, so the other survivors follow. The new configuration is durable when one of its
// members leads. It corresponds to com.alipay.sofa.jraft.core.NodeImpl.resetPeers.
//
// ResetPeers fails with [raft.ErrQuorumAvailable] while a leader is heard, and with [raft.ErrBadConfiguration] unless
// this member is one of the voters and may lead, because it becomes the leader.
func (c *Core) ResetPeers(now time.Duration, voters []raft.Peer) error {
	c.advance(now)
	if c.heardLately() {
		return fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, c.leader)
	}
	if err := message.CheckNoWitness(c.configuration(), voters); err != nil {
		return err
	}
	voters = message.AsVoters(c.configuration(), voters)
	next := raft.Configuration{Voters: voters, Origin: c.configuration().Origin, Life: c.life()}
	message.CopyMetadata(&next, c.configuration())
	next.Verification = raft.Verification{} // the operator has chosen whose state counts
	if err := next.Validate(); err != nil {
		return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	if p, voter := peerOf(next.Voters, c.o.ID); !voter || p.Priority == raft.NeverLeader {
		return fmt.Errorf("%w: %s, on which the peers are reset, must be one of them and may not have "+
			"priority NeverLeader", raft.ErrBadConfiguration, c.o.ID)
	}
	if c.o.Witness {
		return fmt.Errorf("%w: %s is a witness, and has no state; reset the peers on a full member",
			raft.ErrBadConfiguration, c.o.ID)
	}
	if c.lacksState() {
		return fmt.Errorf("%w: the newest snapshot of %s is damaged, and its log begins with entry %d; "+
			"reset the peers on another survivor", raft.ErrBadConfiguration, c.o.ID, c.tail.First())
	}
	c.abortInstall() // a snapshot from the old members would overwrite the reset
	skip := raft.Term(1 + c.rand.Uint64N(ResetSkip))
	c.beginTerm(raft.HardState{Term: c.term() + skip, Vote: c.o.ID})
	c.setRole(Follower, "", nil)
	if c.givenUp() {
		c.renewIncarnation()
	}
	if c.revision() >= envelope.Revision2 {
		message.NoteRecovery(&next, raft.LogID{Term: c.term(), Index: c.tail.Last().Index + 1})
	}
	data := raft.EncodeConfiguration(next)
	e, _ := raft.MakeEntry(nil, c.term(), c.tail.Last().Index+1, raft.EntryConfiguration, data)
	err := c.tail.Append(e)
	invariant.Check(err == nil, "a valid configuration is well formed", uint64(e.Index))
	c.electAfter(0)
	c.founding = c.newFounding() // the new configuration records no incarnations
	c.fresh = Fresh{}            // the old value may refer to lost entries
	return nil
}

// Undoing an unnecessary reset. The entry of a reset has a later term than all others, so the member wins against any
// log. But if the reset keeps a quorum of the former voters, no quorum was lost, and no entry needs to be. So at
// first the reset's entry does not count against a longer log: the member requests pre-votes with its previous log,
// and votes for a candidate that has more. That leader overwrites the entry, which undoes the reset. This is as safe
// as if the member had never had the entry: nobody led in its term, so it is committed only together with a later
// entry (§5.4.2).
//
// The former voters may be unable to elect anybody, for instance because some have no vote. So the reset prevails
// resetPatience election timeouts after the first refusal.

// resetPatience is the number of election timeouts during which a candidate with a longer log may still undo a forced
// recovery. It allows for several elections.
const resetPatience = 10

// lastBeforeRecovery returns the last entry of the log, ignoring the entries of forced recoveries that may still be
// undone.
func (c *Core) lastBeforeRecovery() raft.LogID {
	last, refusedAt := c.tail.Last(), c.founding.refusedAt
	if c.founded() || refusedAt != 0 && c.now-refusedAt >= resetPatience*c.o.ElectionTimeout {
		return last
	}
	i, former := last.Index, c.configuration()
	for i > c.box.Commit() && i == former.Index && !former.Founded() {
		i--
		former = c.tail.ConfigurationAt(i)
	}
	term, ok := c.tail.TermAt(i)
	imported := last.Term == term+1 // an import uses the very next term, whereas a forced recovery skips terms
	if !ok || imported || !former.Founded() || !ballotbox.Agreed(former, c.configuration().IsVoter) {
		return last
	}
	return raft.LogID{Term: term, Index: i}
}

// Stopping the excluded members. If a majority of the voters that a recovery excluded starts again, there are two
// groups with the same life ID, whose logs differ from the recovery's entry on. Every configuration of the recovered
// group names that entry, and every message carries its term:
//
//   - The recovered group accepts no unknown peer that does not know of the recovery.
//   - Once the entry is committed, the recovered group reports the recovery to any such peer that leads or campaigns.
//   - A member that receives the report, and lacks the entry, stops for good when it would lead: it takes an
//     incarnation that no configuration lists, and from then on takes no part in the protocol. So its log stays as it
//     is, also after a restart. The first member to stop has every entry that the excluded members have committed. A
//     stopped member still grants pre-votes, which elect nobody, but let the others stop, too.
//
// A member believes such a report only from a voter, and only if a quorum of the other voters backs this member. That
// quorum shows that its configuration is current, so a removed member can't stop anybody.

var errGivenUp = errors.New("this member was given up in a recovery")

// recoveryNews is a voter's report of a forced recovery. It is zero if there was none.
type recoveryNews struct {
	from  raft.PeerID
	entry raft.LogID
	// named is set if the recovered group's configuration includes this member.
	named   bool
	heardAt time.Duration
}

// givenUp reports whether this member has stopped for good, because a forced recovery excluded it.
func (c *Core) givenUp() bool { return c.incarnation() == message.GivenUpIncarnation }

// predatesRecovery reports whether this member's group went through a forced recovery that a peer does not claim to
// know of. A peer of an earlier release never makes that claim, so a known voter must confirm that the peer is a
// voter.
func (c *Core) predatesRecovery(id raft.PeerID) bool {
	term, s := c.configuration().Recovery.Term, c.peerRevision(id)
	return term != 0 && c.founded() && c.revision() >= envelope.Revision2 &&
		(s == nil || s.recovered < term)
}

// leftOutOfOldRecovery reports whether a peer was excluded by a forced recovery that the configuration does not
// record. The record is missing if an earlier release performed the recovery, or has led since. So the function
// searches the log for a forced recovery after the last configuration that includes the peer.
func (c *Core) leftOutOfOldRecovery(id raft.PeerID) bool {
	if c.configuration().Recovery.Term != 0 {
		return false
	}
	lists := func(k *raft.Configuration) bool { _, member := k.Peer(id); return member }
	last := c.newestConfiguration(lists)
	follows := func(k *raft.Configuration) bool { return k.Index > last.Index && !k.Founded() }
	return last != nil && last.Founded() && c.newestConfiguration(follows) != nil
}

// tellRecovery reports this group's last forced recovery to the sender of m, if the sender is a leader or candidate
// that may have missed the recovery.
func (c *Core) tellRecovery(m *raft.Message) {
	switch m.Body.(type) {
	case *message.Heartbeat, *message.RequestVote:
		if entry := c.configuration().Recovery; c.predatesRecovery(m.From) &&
			entry.Index <= c.box.Commit() && c.understands(m.From, envelope.Revision2) {
			c.answerAt(m, &message.Hello{Recovery: entry})
		}
	}
}

func (c *Core) onRecovery(m *raft.Message, entry raft.LogID) {
	if !c.configuration().IsVoter(m.From) {
		c.dropMessage(m.From, "it says that the group was recovered, but is not a voter of the group")
		return
	}
	c.leaderless.recovery = recoveryNews{m.From, entry, m.Envelope.Member, c.now}
	if c.role == Leader {
		c.stopIfLeftOutOfRecovery(func(id raft.PeerID) bool {
			p := c.peer(id)
			return id == c.o.ID || p != nil && p.Match > c.leading.inherited
		})
	}
}

// recoveredWithout returns the voter that has recently reported a forced recovery missing from this member's log, or
// "". The configuration alone proves nothing, because a leader of an earlier release drops its record of recoveries.
func (c *Core) recoveredWithout() raft.PeerID {
	news := &c.leaderless.recovery
	if news.from == "" || c.now-news.heardAt >= c.times.recovery {
		return ""
	}
	lacks := news.entry.Index > c.tail.Last().Index
	if term, ok := c.tail.TermAt(news.entry.Index); ok {
		lacks = term != news.entry.Term
	} else if base, _ := c.tail.TermAt(c.tail.First() - 1); base < news.entry.Term {
		lacks = true
	}
	if !lacks {
		return ""
	}
	return news.from
}

// leftOutBy returns the voter that has reported a forced recovery which excluded this member, or "".
func (c *Core) leftOutBy() raft.PeerID {
	if c.leaderless.recovery.named {
		return ""
	}
	return c.recoveredWithout()
}

// stopIfLeftOutOfRecovery reports whether this member has missed a forced recovery, although a quorum of its old
// voters would let it lead. If so, it stops the member permanently. A candidate that belongs to the recovered group is
// not stopped, because that group may need its vote. It is only kept from winning.
func (c *Core) stopIfLeftOutOfRecovery(backs func(raft.PeerID) bool) bool {
	teller := c.recoveredWithout()
	other := func(id raft.PeerID) bool { return id != teller && backs(id) }
	if teller == "" || !ballotbox.Agreed(c.configuration(), other) {
		return false
	}
	if c.leaderless.recovery.named && c.role != Leader {
		return true
	}
	c.becomeFollower(c.term(), "", errGivenUp)
	c.abortInstall()
	c.dropHeldMessages()
	c.tail.SetIncarnation(message.GivenUpIncarnation)
	c.leaderless = leaderless{}
	return true
}

// backsCandidacy reports whether a voter that has its log has granted a vote in the current round.
func (c *Core) backsCandidacy(id raft.PeerID) bool {
	n, granted := c.ballot.Answer(id)
	return granted && (n == message.GivenUpIncarnation || c.configuration().Counts(id, n))
}

// receiveGivenUp handles all messages on a member that a forced recovery has stopped. It only grants pre-votes, so
// that the other excluded members can stop too.
func (c *Core) receiveGivenUp(m *raft.Message) {
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && c.configuration().IsVoter(m.From) {
		c.sendTerm(m.From, 0, &message.RequestVoteReply{Pre: true, Granted: true, Asked: m.Term})
	}
}
