package core

import (
	"cmp"
	"errors"
	"hash/fnv"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Group identity separates groups that have the same name and addresses, which happens when operators reuse them.
// Every configuration carries the identity, which has two parts:
//
//   - The origin is a checksum of the initial peer list and, after an import, of the backup. It separates members
//     that were not meant for the same group.
//   - The life ID is a random number that the first leader draws, like a cluster ID. It separates groups that were
//     bootstrapped from the same origin, one after the other.
//
// Without it members of two groups would follow each other's leaders. Log Matching (§5.3) holds
// only within one group: two groups have different entries under the same terms and indexes, so
// their states would differ unnoticed.
//
// It changes two decisions of the paper. A message with another identity changes nothing, whatever its term, and both
// sides report the mismatch. And a group's first leader appends no command until its life ID is committed.
//
// That wait is needed because the first leader may fail before its entry is committed, and the next leader draws
// another life ID. So a life ID is tentative until it is known to be committed, and may be replaced like any
// uncommitted entry. Members forget the commit index at a restart, but a command in the log proves that the life ID
// is committed, so a member with data keeps its life ID.
//
// founding.go has the first election, and unknown_peers.go what a peer of the same group may ask
// for. Docs: docs/internals/decisions/0015-a-group-knows-itself.md.

// The two lowest bits of a life ID say how the group got it.
const (
	lifeAdopted      = 1 // the group predates life IDs, and got one in an upgrade
	lifeFounded      = 2
	lifeFoundedAlone = 3
	lifeBits         = 3
)

var errSuperseded = errors.New("this member bootstrapped its group a second time, and the original group still exists")

// life returns the life ID of this member's group, or 0 if it has none.
func (c *Core) life() uint64 {
	if c.revision() == envelope.Revision0 {
		return 0
	}
	return c.configuration().Life
}

// newestConfiguration returns this member's newest configuration that satisfies has, or nil.
func (c *Core) newestConfiguration(has func(*raft.Configuration) bool) *raft.Configuration {
	for k := c.configuration(); k.Index > 0; k = c.tail.ConfigurationAt(k.Index - 1) {
		if has(k) {
			return k
		}
	}
	return nil
}

// tentativeFrom returns the first index with the current life ID if that ID is not yet known to be committed, so that
// another may replace it. Otherwise it returns 0.
func (c *Core) tentativeFrom() raft.Index {
	life := c.life()
	if life&lifeFounded == 0 {
		return 0
	}
	for i := c.tail.Last().Index; ; i-- {
		switch k := c.tail.ConfigurationAt(i); {
		case k.Life != life:
			return i + 1
		case k.Index != i || i <= c.box.Commit():
			return 0
		}
	}
}

// adoptLife gives a life ID to a group that has none, and reports whether it did. It waits until every member has the
// configuration without an ID, so that no member still has the ID from an earlier attempt.
func (c *Core) adoptLife() bool {
	conf := c.configuration()
	lags := func(p *follower) bool { return p.Match < conf.Index }
	if conf.Life != 0 || slices.ContainsFunc(c.peers(), lags) || !c.allUnderstand(envelope.Revision1) {
		return false
	}
	next := conf.Clone()
	if next.Life = c.formerLife(); next.Life == 0 {
		// Derive the life ID from the voters' incarnations. They are random but rarely change, so repeated attempts to
		// assign an ID mostly produce the same one.
		sum := fnv.New64a()
		sum.Write(raft.EncodeConfiguration(raft.Configuration{Incarnations: conf.Incarnations}))
		next.Life = sum.Sum64()&^lifeBits | lifeAdopted
	}
	c.appendConfiguration(next)
	return true
}

// The identity in messages.

// identify adds the group's identity to a message. A member whose life ID is not known to be committed belongs to no
// group yet, so it includes the ID only when it leads or campaigns.
func (c *Core) identify(m *raft.Message) {
	conf, asks := c.configuration(), c.role == Leader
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
		if _, members := m.Body.(*message.Members); located || members || originOf(m.Body) != 0 {
			e.Incarnation = c.incarnation()
		}
		_, e.Member = conf.Peer(m.To)
		e.Recovered = uint64(conf.Recovery.Term)
		if e.Tentative = c.tentativeFrom() != 0; asks || !e.Tentative {
			e.Life = conf.Life
		}
	}
}

// originOf returns the origin in a message body, or 0 if it has none.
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

// claimsToLead reports whether m is an AppendEntries, Heartbeat or InstallSnapshot, which only a leader sends.
func claimsToLead(m *raft.Message) bool {
	switch m.Body.(type) {
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot:
		return true
	}
	return false
}

// checkIdentity reports whether a message comes from this member's group, or from one that this
// member is free to join.
func (c *Core) checkIdentity(m *raft.Message) bool {
	hello, _ := m.Body.(*message.Hello)
	switch {
	case c.withholdsLife(m):
		c.answerAt(m, &message.Hello{})
	case hello != nil && hello.Mismatched:
		c.noteMismatch(m.From)
	case c.fromEarlierLife(m): // drop the message, but report no mismatch
	case c.otherOrigin(m) && !c.dropFirstPeers(m), c.otherLife(m):
		c.onMismatch(m)
	default:
		if len(c.mismatches) > 0 && m.Envelope.Life != 0 && m.Envelope.Life == c.life() {
			c.forgetMismatch(m.From)
		}
		return true
	}
	return false
}

// withholdsLife reports whether a leader omitted its life ID from m only because it did not know that this member
// understands life IDs. A member that belongs to a group follows that leader only after seeing the ID.
func (c *Core) withholdsLife(m *raft.Message) bool {
	switch b := m.Body.(type) {
	case *message.Heartbeat:
	case *message.AppendEntries:
		if b.Probe == 0 && m.From == c.leader && m.Term == c.term() {
			return false // this member has already accepted a probe from this leader in this term
		}
	default:
		return false
	}
	return m.Envelope.Revision == envelope.Revision0 && c.understands(m.From, envelope.Revision1) &&
		(c.founded() || c.life() != 0)
}

// onHello schedules a heartbeat for a follower that has requested one. A follower does so after refusing a message
// without the leader's life ID, and in a Host when its leader may be asleep.
func (c *Core) onHello(from raft.PeerID) {
	c.onHeartbeatRequest(from)
	if p := c.peer(from); p != nil {
		p.waits = true
	}
}

// answerHello sends a heartbeat to a follower that has requested one with a Hello. If the follower is being probed, it
// also allows the probe to be resent.
func (c *Core) answerHello(p *follower) {
	if !p.waits {
		return
	}
	p.waits = false
	c.sendHeartbeat(p)
	if p.State == replicator.Probe {
		p.Retreat(p.Next)
	}
}

func (c *Core) otherOrigin(m *raft.Message) bool {
	theirs, own := originOf(m.Body), cmp.Or(c.configuration().Origin, c.o.Origin)
	return theirs != 0 && own != 0 && theirs != own
}

// otherLife reports whether the sender's life ID differs from the one that this member is bound to. If only one of the
// two members has an ID, they normally belong to the same group, which is being upgraded. They belong to different
// groups only if the group with the ID was bootstrapped without the other member.
func (c *Core) otherLife(m *raft.Message) bool {
	theirs, own := m.Envelope.Life, c.life()
	switch {
	case theirs == own:
		return false
	case own == 0:
		return theirs&lifeFounded != 0 && theirs != c.formerLife() && originOf(m.Body) != 0 &&
			c.isMember() && c.voteStatus(c.o.ID) != unlisted &&
			!c.configuration().Counts(m.From, m.Envelope.Incarnation)
	case theirs == 0:
		return c.loneFounder() && claimsToLead(m) && originOf(m.Body) != 0 &&
			!c.everVoter(m.From) && !c.predatesRecovery(m.From)
	}
	return c.tentativeFrom() == 0
}

// dropTentativeLife truncates the entries that were written under an uncommitted life ID, if m comes from a leader
// with a different life ID. Those entries may have the same terms and indexes as the leader's, so the usual
// consistency check would not remove them.
func (c *Core) dropTentativeLife(m *raft.Message) {
	if m.Envelope.Life == 0 || m.Envelope.Life == c.life() || !claimsToLead(m) {
		return
	}
	if from := c.tentativeFrom(); from != 0 {
		c.becomeFollower(c.term(), "", nil)
		c.dropHeldMessages()
		c.verified = c.box.Commit()
		c.tail.Truncate(from)
	}
}

// onMismatch handles a message from another group of the same name. It records the mismatch, and
// tells the sender.
func (c *Core) onMismatch(m *raft.Message) {
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && c.founded() {
		// Refuse the pre-vote explicitly. Otherwise the sender and other members without data would bootstrap a second
		// group.
		c.noteRefusedCandidate(m.From)
		c.answerAt(m, &message.RequestVoteReply{Pre: true, Asked: m.Term})
		if b.Last == firstPeersOnly && c.leader != "" {
			// The sender is a member whose disk was replaced, and that was restarted with the current peer list. It
			// will follow this group's leader, so don't report a mismatch.
			return
		}
	}
	if m.Envelope.Tentative && !c.otherOrigin(m) {
		// The sender's attempt to bootstrap has failed. It will follow this group's leader, so don't report a
		// mismatch.
		return
	}
	c.noteMismatch(m.From)
	if originOf(m.Body) != 0 && c.understands(m.From, envelope.Revision1) {
		c.answerAt(m, &message.Hello{Mismatched: true})
	}
	if c.meetsOldGroup(m) {
		// Take a new incarnation, which has no vote. This member then never leads again, even after a restart, and its
		// log stays intact.
		c.becomeFollower(c.term(), "", errSuperseded)
		c.renewIncarnation()
	}
}

// mismatch is a peer of another group of the same name.
type mismatch struct {
	id      raft.PeerID
	heardAt time.Duration
}

// maxMismatches bounds the mismatches that are remembered.
const maxMismatches = 16

func (c *Core) noteMismatch(id raft.PeerID) {
	c.forgetMismatch(id)
	newest := c.mismatches[max(len(c.mismatches)+1-maxMismatches, 0):]
	c.mismatches = append(newest, mismatch{id, c.now})
}

func (c *Core) forgetMismatch(id raft.PeerID) {
	c.mismatches = slices.DeleteFunc(c.mismatches, func(m mismatch) bool { return m.id == id })
}

// mismatchedPeers returns the peers of other groups that were heard lately, sorted.
func (c *Core) mismatchedPeers() (list []raft.PeerID) {
	for _, m := range c.mismatches {
		if c.now-m.heardAt < c.times.mismatch {
			list = append(list, m.id)
		}
	}
	slices.Sort(list)
	return list
}

// Logs with two life IDs. A member of protocol revision 0 (see compatibility.go) drops the life ID when it copies a
// configuration, as the leader or into a snapshot. A later leader restores the former ID, or picks a new one if its
// own log no longer has the former. Longer logs then contain two IDs, separated by configurations without one.
//
// A member that replayed such a log would adopt the earlier ID, and refuse its own group from then on. The member
// can't make an exception for this case, because after a restart its own state looks like that of a member of another
// group. So a leader never sends entries with an earlier ID. A peer that lacks the first configuration after those
// with the earlier ID gets a later snapshot instead.
//
// That configuration is committed, because a leader adopts an ID only after the configuration without one is
// committed. A member assumes this at startup, so that it can take the snapshot even if it can't commit anything
// without the peer that waits for the snapshot.

// fromEarlierLife reports whether m may be a delayed message that carries this group's own earlier life ID. Only a
// group that got its ID in an upgrade can have had an earlier one, and only in earlier terms. If m names its sender's
// incarnation, that must be the incarnation in the configuration. A member of another group has a different
// incarnation, which it sends as soon as it leads or campaigns.
func (c *Core) fromEarlierLife(m *raft.Message) bool {
	if m.Term >= c.term() || c.life()&lifeBits != lifeAdopted || c.otherOrigin(m) || !c.otherLife(m) {
		return false
	}
	named := m.Envelope.Incarnation
	return named == 0 || sameDataDir(c.configuration().Incarnation(m.From), named)
}

// lifeAt is the life ID of the configuration at an index, or 0 if it has none.
type lifeAt struct {
	index raft.Index
	life  uint64
}

// recallLives records the life IDs of the stored configurations that the snapshot covers. c.tail starts without those
// configurations, but they may still be sent to a follower.
func (c *Core) recallLives(stored []raft.Entry) {
	for _, e := range stored {
		if e.Index < c.tail.First() || e.Index > c.box.Commit() {
			continue
		}
		if k, err := raft.DecodeConfiguration(e.Index, e.Data); err == nil {
			c.coveredLives = append(c.coveredLives, lifeAt{e.Index, k.Life})
		}
	}
}

// lives yields the life ID of each configuration in the log, newest first, including the configurations that the
// snapshot covers.
func (c *Core) lives(yield func(lifeAt) bool) {
	for k := c.configuration(); k.Index > 0; k = c.tail.ConfigurationAt(k.Index - 1) {
		if !yield(lifeAt{k.Index, k.Life}) {
			return
		}
	}
	for _, at := range slices.Backward(c.coveredLives) {
		if !yield(at) {
			return
		}
	}
}

// formerLife returns the newest nonzero life ID in the log, or 0.
func (c *Core) formerLife() uint64 {
	for at := range c.lives {
		if at.life != 0 {
			return at.life
		}
	}
	return 0
}

// earlierLifeEnd returns the index of the first configuration that follows the configurations with the previous life
// ID. It returns 0 if the log has no previous ID. A leader needs to call it only once, because a leader never adds a
// second ID to its own log.
func (c *Core) earlierLifeEnd() (end raft.Index) {
	if c.revision() == envelope.Revision0 {
		return 0
	}
	newest := c.formerLife()
	for at := range c.lives {
		if at.life != 0 && at.life != newest {
			return end
		}
		end = at.index
	}
	return 0
}
