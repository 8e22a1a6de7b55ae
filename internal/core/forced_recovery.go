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

// ResetSkip is the maximum of the random amount by which a forced recovery raises the term. The excluded members may
// still be running, and using the next few terms. If both sides wrote different entries with the same term and index,
// their logs would differ unnoticed (Log Matching, §5.3).
const ResetSkip = 1 << 20

// ResetPeers forcibly replaces the membership with the given voters, without asking any other member. It is for a group
// that has lost its quorum for good. Committed entries that this member lacks are lost, so call it on the survivor with
// the longest log. The other voters must have data too, because a member that was never added has no vote.
//
// ResetPeers raises the term and appends the new configuration, as if a later leader had written it. The other
// survivors then receive it by normal replication. It is durable once one of the new voters leads.
//
// ResetPeers fails with [raft.ErrQuorumAvailable] while this member hears from a leader. It fails with
// [raft.ErrBadConfiguration] unless this member is one of the given voters and is allowed to lead, because it becomes
// the leader. It corresponds to com.alipay.sofa.jraft.core.NodeImpl.resetPeers.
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
	// Forget which members' state machines had diverged. By recovering from this member, the operator has declared its
	// state correct.
	next.Verification = raft.Verification{}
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
	c.abortInstall() // installing an old leader's snapshot would overwrite the forced configuration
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
	// Run the next election like a new group's first election, which waits for all voters. Like an initial
	// configuration, the forced one lacks the data directory IDs that would reveal a voter that has lost its disk.
	c.founding = c.newFounding()
	// Discard the read index for bounded-staleness reads, which may refer to entries that the recovery loses.
	c.fresh = Fresh{}
	return nil
}

// The code below avoids data loss when ResetPeers was not needed, because the new voters include a quorum of the former
// ones. The entry that ResetPeers appends has the highest term, so this member would win the election even against a
// voter with more committed entries.
//
// So at first the member leaves that entry out when logs are compared, both as a candidate and as a voter. A voter with
// a longer log can then win, and overwrite the entry. This is safe, because the entry's term had no leader, so the
// entry can be committed only together with a later one (§5.4.2).
//
// That election may fail, for instance because some voters have lost their disks. So the entry counts again
// resetPatience election timeouts after the member was first refused a pre-vote.

// resetPatience is how many election timeouts a member waits, after a forced recovery, for a voter with a longer log to
// win an election, which would avoid losing entries. It allows for several elections.
const resetPatience = 10

// lastBeforeRecovery returns the entry by which this member's log is compared in an election, normally the last one.
// For a while after ResetPeers it returns the entry before the forced configuration, provided that a quorum of the
// former voters remains. A voter with a longer log can then still win, so that no entries are lost.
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
	// The configuration comes either from an imported backup or from a forced recovery. An import raises the term by
	// exactly 1, whereas a recovery raises it by a large random amount.
	imported := last.Term == term+1
	if !ok || imported || !former.Founded() || !ballotbox.Agreed(former, c.configuration().IsVoter) {
		return last
	}
	return raft.LogID{Term: term, Index: i}
}

// The voters that a forced recovery excluded may return, and form a majority of the old configuration. There would then
// be two groups with the same identity and different logs. To detect that, every configuration of the recovered group
// names the entry that the recovery appended, and every message carries that entry's term:
//
//   - The recovered group refuses a peer outside its configuration whose messages lack that term.
//   - Once the entry is committed, the recovered group reports the recovery to any such peer that leads or campaigns.
//   - A member that receives the report, and lacks the entry, stops permanently when it would otherwise lead. It marks
//     its data directory, so that its log stays unchanged even after a restart. The first member to stop could have
//     led, so it has every entry that the excluded members have committed. A stopped member still grants pre-votes, so
//     that the others also get to the point of leading, and stop.
//
// A member acts on such a report only if it comes from a voter, and a quorum of the other voters would let this member
// lead. That quorum shows that its configuration is current, so a removed member can't stop anybody.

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

// predatesRecovery reports whether a peer may have missed this group's last forced recovery. A peer that knows of the
// recovery includes the recovery's term in its messages. Older releases never do, so they always seem to have missed
// it, and a known voter must confirm their membership.
func (c *Core) predatesRecovery(id raft.PeerID) bool {
	term, s := c.configuration().Recovery.Term, c.peerRevision(id)
	return term != 0 && c.founded() && c.revision() >= envelope.Revision2 &&
		(s == nil || s.recovered < term)
}

// leftOutOfOldRecovery reports whether the log shows that a forced recovery has excluded a peer: a forced configuration
// follows the last one that includes the peer. It is the fallback for an empty Configuration.Recovery, a field that
// older releases neither set nor preserve.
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

// recoveredWithout checks whether this member has missed a forced recovery. It returns the voter that recently reported
// the recovery, or "" if none was missed.
//
// It searches the log for the entry that the recovery appended. Configuration.Recovery would be unreliable, because a
// leader of an older release clears that field.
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

// stopIfLeftOutOfRecovery prevents a split brain after a forced recovery. It returns true if this member must not lead:
// it has missed the recovery, and could lead a quorum of the old voters. backs reports whether a voter accepts this
// member as leader.
//
// The member is then stopped permanently, unless it is only a candidate and belongs to the recovered group, which may
// need its vote.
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

// backsCandidacy reports whether a voter has granted its vote or pre-vote in the current round. A voter that has lost
// its log does not count.
func (c *Core) backsCandidacy(id raft.PeerID) bool {
	n, granted := c.ballot.Answer(id)
	return granted && (n == message.GivenUpIncarnation || c.configuration().Counts(id, n))
}

// receiveGivenUp handles all messages on a member that has stopped because a forced recovery excluded it. The member
// only grants pre-votes. An excluded member stops when it wins a quorum of pre-votes, so without these grants the
// remaining ones might never stop.
func (c *Core) receiveGivenUp(m *raft.Message) {
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && c.configuration().IsVoter(m.From) {
		c.sendTerm(m.From, 0, &message.RequestVoteReply{Pre: true, Granted: true, Asked: m.Term})
	}
}
