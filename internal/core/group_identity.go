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

// Group identity keeps apart groups that have the same name and addresses, as they do when
// operators use those again. Every configuration repeats the identity, which has two parts:
//
//   - The origin is a checksum of what the founders were given: the list of first peers and, after
//     an import, the backup. It keeps apart members that were not meant for the same group.
//   - The life is a random id that the first leader draws, like a cluster id. It keeps apart groups
//     that were founded from the same origin, one after the other.
//
// Without it members of two groups would follow each other's leaders. Log Matching (§5.3) holds
// only within one group: two groups have different entries under the same terms and indexes, so
// their states would differ unnoticed.
//
// It changes two decisions of the paper. A message with another identity changes nothing, whatever
// its term, and both sides report the mismatch. And a group's first leader appends no command until
// its life is committed.
//
// The reason for that wait: the first leader may fail before its entry is committed, and the next
// one draws another life. So a life is tentative until it is known to be committed, and may be
// replaced like any uncommitted entry. Members forget the commit index at a restart, but a log with
// a command proves that its life is committed: whoever has data keeps it.
//
// founding.go has the first election, and unknown_peers.go what a peer of the same group may ask
// for. Docs: docs/internals/decisions/0015-a-group-knows-itself.md.

// The two lowest bits of a life say how it began.
const (
	lifeAdopted      = 1 // the group was older than lives are, and got it at an upgrade
	lifeFounded      = 2
	lifeFoundedAlone = 3
	lifeBits         = 3
)

var errSuperseded = errors.New("this member has founded its group a second time")

// life returns the life of this member's group; 0: it has none.
func (c *Core) life() uint64 {
	if c.revision() == envelope.Revision0 {
		return 0
	}
	return c.configuration().Life
}

// newestConfiguration returns the newest configuration that this member holds and that has a
// property; nil: none has.
func (c *Core) newestConfiguration(has func(*raft.Configuration) bool) *raft.Configuration {
	for k := c.configuration(); k.Index > 0; k = c.tail.ConfigurationAt(k.Index - 1) {
		if has(k) {
			return k
		}
	}
	return nil
}

// tentativeFrom returns the first entry of this member's life if the life is still tentative, so
// that another may replace it; 0: it is not.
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

// adoptLife gives a life to a group that has none, and reports whether it did. It waits until every
// member has the configuration without one, so that none holds the life of an earlier attempt.
func (c *Core) adoptLife() bool {
	conf := c.configuration()
	lags := func(p *follower) bool { return p.Match < conf.Index }
	if conf.Life != 0 || slices.ContainsFunc(c.peers(), lags) || !c.allUnderstand(envelope.Revision1) {
		return false
	}
	next := conf.Clone()
	if next.Life = c.formerLife(); next.Life == 0 {
		sum := fnv.New64a() // of numbers that were drawn at random, so most attempts agree
		sum.Write(raft.EncodeConfiguration(raft.Configuration{Incarnations: conf.Incarnations}))
		next.Life = sum.Sum64()&^lifeBits | lifeAdopted
	}
	c.appendConfiguration(next)
	return true
}

// The identity in messages.

// identify adds the identity of this member's group to a message. A member whose life is tentative
// belongs to no group yet, so it names that life only when it leads or campaigns.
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

// originOf returns the origin that a message names; 0: none.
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

// claimsToLead reports whether a message asks its receiver to follow.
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
	case c.fromEarlierLife(m): // it is dropped, but its sender is of no other group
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

// withholdsLife reports whether a leader could have named its life, but did not know that this
// member would understand. A member that belongs to a group follows only once it is told.
func (c *Core) withholdsLife(m *raft.Message) bool {
	switch b := m.Body.(type) {
	case *message.Heartbeat:
	case *message.AppendEntries:
		if b.Probe == 0 && m.From == c.leader && m.Term == c.term() {
			return false // it has taken a probe of this very leadership
		}
	default:
		return false
	}
	return m.Envelope.Revision == envelope.Revision0 && c.understands(m.From, envelope.Revision1) &&
		(c.founded() || c.life() != 0)
}

// onHello plans a heartbeat for a follower that has asked for one. A follower does so when it has
// refused a message that lacked the leader's life, and in a Host when its leader may be asleep.
func (c *Core) onHello(from raft.PeerID) {
	c.onPrompt(from)
	if p := c.peer(from); p != nil {
		p.waits = true
	}
}

// answerHello sends a heartbeat to a follower that waits for one, and lets its probe be repeated.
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

// otherLife reports whether the sender is of another life than the one that this member is bound
// to. If only one of them has a life, they are of one group in the middle of an upgrade, unless
// that life was founded without the other one.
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

// dropTentativeLife removes a life that the leader of the term does not have. Its entries may have
// the very terms and indexes of the leader's.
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
		// With others like it, it would found a second group, unless somebody objects.
		c.noteRefusedCandidate(m.From)
		c.answerAt(m, &message.RequestVoteReply{Pre: true, Asked: m.Term})
		if b.Last == firstPeersOnly && c.leader != "" {
			return // its disk was replaced, and its list has today's peers: it will follow the leader
		}
	}
	if m.Envelope.Tentative && !c.otherOrigin(m) {
		return // its attempt to found the group has failed, and it will follow the leader
	}
	c.noteMismatch(m.From)
	if originOf(m.Body) != 0 && c.understands(m.From, envelope.Revision1) {
		c.answerAt(m, &message.Hello{Mismatched: true})
	}
	if c.meetsOldGroup(m) {
		// Without its vote it leads no more, also after a restart. Its log stays as it is.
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

// A log with two lives. A member of revision 0 (see compatibility.go) drops the life when it
// repeats a configuration, as the leader or in a snapshot. A later leader gives the group its
// former life back, or another one if its own log no longer has the former. Then longer logs have
// two lives, with configurations that have none in between.
//
// A member that replayed such a log would take the earlier life, and refuse its own group from then
// on. It can't make an exception: after a restart, nothing tells it from a member of another group.
// So a leader never passes on an earlier life. A peer that lacks the end of that life gets a
// snapshot from after it.
//
// That end is committed: a leader adopts a life only once the configuration without one is. A
// member starts with that knowledge, so it can take the snapshot even if it needs that very peer to
// commit.

// fromEarlierLife reports whether a message with another life may have been on its way since this
// group's own earlier life. Only a group that has adopted its life can have had one, and only in
// earlier terms. A message that names its sender's incarnation must name the listed one: a member
// of another group has another data directory, and shows that as soon as it leads or campaigns.
func (c *Core) fromEarlierLife(m *raft.Message) bool {
	if m.Term >= c.term() || c.life()&lifeBits != lifeAdopted || c.otherOrigin(m) || !c.otherLife(m) {
		return false
	}
	named := m.Envelope.Incarnation
	return named == 0 || sameDataDir(c.configuration().Incarnation(m.From), named)
}

// lifeAt is the life that the configuration at an index names; 0: none.
type lifeAt struct {
	index raft.Index
	life  uint64
}

// recallLives records the lives of the stored configurations that the snapshot covers. The tail
// starts without them, but a follower may still be sent them.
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

// lives yields the life of each configuration in the log, newest first, including those that the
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

// formerLife returns the newest life in the log; 0: none.
func (c *Core) formerLife() uint64 {
	for at := range c.lives {
		if at.life != 0 {
			return at.life
		}
	}
	return 0
}

// earlierLifeEnd returns the index of the configuration that ended the life before the newest one;
// 0: the log has no such life. A leader asks once, because it never adds a second life to its own
// log.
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
