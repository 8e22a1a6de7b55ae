package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a forced recovery (forced_recovery.go) from destroying writes that another survivor has. Before the
// recovery, a member compares its log with those of the new voters. After it, a member whose committed entries the
// recovered group lacks stays out of that group, because the leader's next snapshot would replace them.

// Survivor is a peer that this member has asked for its last entry; see [Core.CompareLogs].
type Survivor struct {
	ID       raft.PeerID
	Answered bool
	Last     raft.LogID
	// Ahead is set if the peer may have committed entries that this member lacks.
	Ahead bool
}

// CompareLogs asks the given peers for their last entries. Their answers replace those in [Status].Survivors.
func (c *Core) CompareLogs(now time.Duration, peers []raft.Peer) {
	c.advance(now)
	c.survivors = nil
	for _, p := range peers {
		if p.ID != c.o.ID {
			c.survivors = append(c.survivors, Survivor{ID: p.ID})
			c.sendAt(p.ID, p.Addr, &message.AskMembers{Addr: c.o.Addr})
		}
	}
}

// noteSurvivor records an answer to [Core.CompareLogs], and reports whether its sender was asked.
func (c *Core) noteSurvivor(from raft.PeerID, b *message.Members) bool {
	at := slices.IndexFunc(c.survivors, func(s Survivor) bool { return s.ID == from })
	if at < 0 {
		return false
	}
	last := c.tail.Last()
	ahead := last.Less(b.Last)
	// The entry of an earlier recovery that has found no leader has a high term, which says nothing about the entries
	// before it. Compare only how many of those there are.
	if !c.founded() || !b.Configuration.Founded() {
		own, theirs := last.Index, b.Last.Index
		for own > 0 && isLeaderless(c.tail.ConfigurationAt(own), own) {
			own--
		}
		if theirs > 0 && isLeaderless(&b.Configuration, theirs) {
			theirs--
		}
		ahead = own < theirs
	}
	c.survivors[at] = Survivor{ID: from, Answered: true, Last: b.Last, Ahead: ahead}
	return true
}

// isLeaderless reports whether conf is entry i, and was appended without a leader.
func isLeaderless(conf *raft.Configuration, i raft.Index) bool {
	return conf.Index == i && !conf.Founded()
}

// conflict records a leader whose log contradicts this member's committed entries.
type conflict struct {
	leader raft.PeerID
	// commit is this member's commit index at the time. The conflict ends when the commit index rises.
	commit raft.Index
	// recovery is the term of a forced recovery that the leader knows of, and this member has missed, or 0.
	recovery raft.Term
}

// contradictedBy returns the leader whose log contradicts this member's committed entries, or "".
func (c *Core) contradictedBy() raft.PeerID {
	if c.conflict.commit != c.box.Commit() {
		return ""
	}
	return c.conflict.leader
}

// refusesLeader records whether m, a message of the current term, contradicts committed entries. It returns true if m
// comes from a leader of a recovered group that lacks such entries. This member then only tells that leader why.
func (c *Core) refusesLeader(m *raft.Message) bool {
	var contradicts bool
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		contradicts = c.contradictsCommitted(b.Prev) || (b.Prev.Index < c.box.Commit() &&
			slices.ContainsFunc(b.Entries, func(e raft.Entry) bool { return c.contradictsCommitted(e.ID()) }))
	case *message.Heartbeat:
		contradicts = c.contradictsCommitted(b.Acked.Last)
	case *message.InstallSnapshot:
		contradicts = c.contradictsCommitted(b.Meta.Last) || c.contradictsCommitted(b.Meta.Configuration.Recovery)
	default:
		return false
	}
	recovery := raft.Term(m.Envelope.Recovered)
	if contradicts && !c.stateless() {
		if c.contradictedBy() == "" {
			c.conflict = conflict{commit: c.box.Commit()}
		}
		c.conflict.leader = m.From
		if recovery > c.tail.ConfigurationAt(c.box.Commit()).Recovery.Term {
			c.conflict.recovery = recovery
		}
	}
	if c.conflict.recovery == 0 || recovery < c.conflict.recovery || c.contradictedBy() == "" {
		return false
	}
	c.dropMessage(m.From, contradiction)
	c.send(m.From, &message.HeartbeatReply{Contradicts: true})
	return true
}

// contradictsCommitted reports whether this member has committed another entry at id's index. A term of 0 is unknown.
func (c *Core) contradictsCommitted(id raft.LogID) bool {
	if id.Term == 0 || id.Index > c.box.Commit() {
		return false
	}
	if term, ok := c.tail.TermAt(id.Index); ok {
		return term != id.Term
	}
	// The entry is compacted, but terms never decrease along a log.
	later, _ := c.tail.TermAt(c.tail.Compacted())
	return id.Term > later
}
