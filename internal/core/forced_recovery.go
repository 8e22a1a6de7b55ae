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

// Forced recovery brings back a group that has lost its quorum for good. An operator names the new
// voters on a survivor ([Core.ResetPeers], a reset), and the other voters are given up.
//
// Without it such a group could never commit again, not even a change of its membership.
//
// It breaks a rule of the paper on purpose: a configuration is appended without a leader or a
// quorum, so committed entries may be lost. The rest of this file limits the damage. It changes how
// logs are compared in the next election, and stops the members that were given up if they return.

// ResetSkip is the range from which a reset draws the number of terms to skip. If the lost members
// still live, they may have gone on to the next terms. An entry with the term and index of one of
// theirs would pass for it (§5.3, Log Matching): the logs would differ, and nobody would notice.
const ResetSkip = 1 << 20

// ResetPeers makes voters the members without asking any other member. It is for a group that has
// lost its quorum for good. Committed entries that are not in this member's log are lost, so it
// should be called on the survivor with the longest log. The other voters must have data, too: a
// member that was never added has no vote.
//
// The reset goes through the log, with an entry and a term such as a leader of a later term would
// have written, so the other survivors follow. The new configuration is durable when one of its
// members leads. It corresponds to com.alipay.sofa.jraft.core.NodeImpl.resetPeers.
//
// ResetPeers fails with [raft.ErrQuorumAvailable] while a leader is heard, and with
// [raft.ErrBadConfiguration] unless this member is one of the voters and may lead, because it is
// the one that will.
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
	c.abortInstall() // the old members' state would replace what follows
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
	c.founding = c.newFounding() // the new configuration lists no data directories
	c.fresh = Fresh{}            // it may be about entries that are lost
	return nil
}

// A reset that was not needed. The entry of a reset has a later term than all others, so the member
// wins against any log. But if the reset keeps a quorum of the former voters, no quorum was lost,
// and nothing need be. So at first that entry does not count against a longer log: the member asks
// for pre-votes with the log that it had before, and votes for a candidate that has more. That
// leader replaces the entry, which undoes the reset. This is as safe as if the member had never had
// the entry: nobody led in its term, so it is committed only together with a later one (§5.4.2).
//
// The former voters may be unable to elect anybody, for instance because some have no vote. So the
// reset prevails a while after the first refusal.

// resetPatience is for how many election timeouts a longer log may still undo a reset: enough for
// several elections.
const resetPatience = 10

// lastBeforeRecovery returns the last entry of the log, leaving out forced recoveries that may
// still be undone. Without one it is simply the last entry.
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
	imported := last.Term == term+1 // a reset skips terms
	if !ok || imported || !former.Founded() || !ballotbox.Agreed(former, c.configuration().IsVoter) {
		return last
	}
	return raft.LogID{Term: term, Index: i}
}

// The members that were given up. A recovery gives up the other voters. If a majority of them
// starts again, there are two groups of the same life, and their logs differ from the entry of the
// recovery on. Every configuration of the recovered group names that entry, and every message its
// term:
//
//   - The recovered group accepts no unknown peer that does not know of the recovery.
//   - Once the entry is committed, it tells such a peer of it when that leads or campaigns.
//   - A member that is told, and lacks the entry, stops for good when it would lead: it takes an
//     incarnation that no configuration lists, and from then on takes no part in the protocol. So
//     its log stays as it is, also after a restart. The first to stop has all that its side has
//     committed. It still grants pre-votes, which elect nobody, but let the others stop, too.
//
// Only a voter's word counts, and only with a quorum of the others behind this member. That quorum
// shows that its configuration is not an old one, so a removed member can't stop anybody.

var errGivenUp = errors.New("this member was given up in a recovery")

// recoveryNews is a voter's word that the group was recovered; zero: there was none.
type recoveryNews struct {
	from    raft.PeerID
	entry   raft.LogID
	named   bool // the recovered group counts this member as one of its own
	heardAt time.Duration
}

// givenUp reports whether this member has stopped for good, because its side was given up.
func (c *Core) givenUp() bool { return c.incarnation() == message.GivenUpIncarnation }

// predatesRecovery reports whether this member is of a recovered group, and a peer does not say
// that it is. A member of an earlier release never does, so a known voter has to confirm it.
func (c *Core) predatesRecovery(id raft.PeerID) bool {
	term, s := c.configuration().Recovery.Term, c.peerRevision(id)
	return term != 0 && c.founded() && c.revision() >= envelope.Revision2 &&
		(s == nil || s.recovered < term)
}

// leftOutOfOldRecovery reports whether a peer was given up in a recovery that the configuration
// does not name, because an earlier release has made it, or has led since. Only the log can tell
// then: it has a reset that left the peer out, and no later configuration has the peer.
func (c *Core) leftOutOfOldRecovery(id raft.PeerID) bool {
	if c.configuration().Recovery.Term != 0 {
		return false
	}
	lists := func(k *raft.Configuration) bool { _, member := k.Peer(id); return member }
	last := c.newestConfiguration(lists)
	follows := func(k *raft.Configuration) bool { return k.Index > last.Index && !k.Founded() }
	return last != nil && last.Founded() && c.newestConfiguration(follows) != nil
}

// tellRecovery tells a leader or a candidate of a recovery that it may have missed.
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

// recoveredWithout returns the voter that has lately told of a recovery which this member's log
// lacks; empty: there is none. The configuration alone proves nothing, because a leader of an
// earlier release drops what it says of recoveries.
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

// leftOutBy returns the voter that has told of a recovery in which this member was given up; empty:
// there is none.
func (c *Core) leftOutBy() raft.PeerID {
	if c.leaderless.recovery.named {
		return ""
	}
	return c.recoveredWithout()
}

// stopIfLeftOutOfRecovery stops this member for good if it has missed a forced recovery, and a
// quorum of its old voters would let it lead all the same. It reports whether that is so. A
// candidate that the recovered group has named only stays where it is: its vote may be needed
// there.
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

// receiveGivenUp is all that a member does with messages once it has given up.
func (c *Core) receiveGivenUp(m *raft.Message) {
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && c.configuration().IsVoter(m.From) {
		c.sendTerm(m.From, 0, &message.RequestVoteReply{Pre: true, Granted: true, Asked: m.Term})
	}
}
