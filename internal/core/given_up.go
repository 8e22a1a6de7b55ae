package core

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A recovery (reset.go) gives up the other voters. If a majority of them starts again, there are
// two groups of the same life, and their logs differ from the entry of the recovery on. Every
// configuration of the recovered group names that entry, and every message its term:
//
//   - The recovered group believes no stranger that does not know of the recovery.
//   - Once the entry is committed, it tells such a peer of it when that leads or campaigns.
//   - A member that is told, and lacks the entry, gives up when it would lead: it takes a number
//     that no configuration lists, and from then on takes no part in the protocol. So its log
//     stays as it is, also after a restart. The first to give up has all that its side has
//     committed. It still grants pre-votes, which elect nobody, but let the others give up, too.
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
// that it is. A member of an earlier release never does, so a voter has to vouch for it.
func (c *Core) predatesRecovery(id raft.PeerID) bool {
	term, s := c.configuration().Recovery.Term, c.peerRevision(id)
	return term != 0 && c.founded() && c.revision() >= envelope.Revision2 &&
		(s == nil || s.recovered < term)
}

// leftOutOfOldRecovery is predatesRecovery for a group whose configuration does not name its
// recovery, because an earlier release has made that, or has led since. Only the log can tell then:
// it has a reset that left the peer out, and no later configuration has the peer.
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
		c.refuse(m.From, "it says that the group was recovered, but is not a voter of the group")
		return
	}
	c.leaderless.recovery = recoveryNews{m.From, entry, m.Envelope.Member, c.now}
	if c.role == Leader {
		c.giveUpIfBacked(func(id raft.PeerID) bool {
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

// leftOutBy is recoveredWithout, unless the recovered group has named this member.
func (c *Core) leftOutBy() raft.PeerID {
	if c.leaderless.recovery.named {
		return ""
	}
	return c.recoveredWithout()
}

// giveUpIfBacked stops this member if it has missed a recovery, and a quorum wants it to lead all
// the same. It reports whether that is so. A candidate that the recovered group has named only
// stays where it is: its vote may be needed there.
func (c *Core) giveUpIfBacked(backs func(raft.PeerID) bool) bool {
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
