package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a forced recovery (forced_recovery.go) from destroying writes that another survivor has. Before the
// recovery, a member compares its log with those of the other members. After it, a member whose committed entries the
// recovered group lacks stays out of that group, because the leader's next snapshot would replace them.
//
// A restart can make a member forget what is committed. So writes need no commit index: their member stays out if the
// recovered log lacks them, unless that log proves that they were never committed (raftlog/recovered_writes.go).

// Survivor is a peer that this member has asked for its last entry; see [Core.CompareLogs].
type Survivor struct {
	ID       raft.PeerID
	Answered bool
	Last     raft.LogID
	// Ahead is set if the peer may have committed entries that this member lacks.
	Ahead bool
	// LedApart is set if the last leaders of the two logs were elected under two different recoveries. Ahead then means nothing.
	LedApart bool
	// MustAnswer is set for a new voter that had a copy of the log, and is not known to have lost it. The recovered group
	// would overwrite that copy.
	MustAnswer bool
}

// CompareLogs asks the new voters of a forced recovery, and all former members but witnesses, for their last entries.
// Their answers replace those in [Status].Survivors.
func (c *Core) CompareLogs(now time.Duration, voters []raft.Peer) {
	c.advance(now)
	c.survivors = nil
	// An earlier attempt that has found no leader may have replaced the members already.
	former := cmp.Or(c.log.NewestConfiguration((*raft.Configuration).Founded), &raft.Configuration{})
	for i, p := range slices.Concat(voters, c.configuration().Members(), former.Members()) {
		asked := slices.ContainsFunc(c.survivors, func(s Survivor) bool { return s.ID == p.ID })
		if asked || p.ID == c.o.ID || isWitness(p) {
			continue
		}
		named := i < len(voters)
		if addr, known := c.Address(p.ID); !named && (known || c.mustAvoid(p.ID, p.Addr)) {
			p.Addr = addr
		}
		_, hadLog := former.Peer(p.ID)
		c.survivors = append(c.survivors, Survivor{ID: p.ID, MustAnswer: named && hadLog && !c.voteStatus(p.ID).suspended()})
		c.sendAt(p.ID, p.Addr, &message.AskMembers{Addr: c.o.Addr})
	}
}

// noteSurvivor records an answer to [Core.CompareLogs], and reports whether its sender was asked.
func (c *Core) noteSurvivor(from raft.PeerID, b *message.Members) bool {
	at := slices.IndexFunc(c.survivors, func(s Survivor) bool { return s.ID == from })
	if at < 0 {
		return false
	}
	s := &c.survivors[at]
	s.Answered, s.Last, s.Ahead = true, b.Last, c.isSurvivorAhead(b)
	ledUnder := b.LedUnder
	if b.Configuration.Founded() {
		ledUnder = b.Configuration.Recovery.Term
	}
	s.LedApart = message.AreTwoRecoveries(c.log.LedUnder().Term, ledUnder)
	return true
}

// isSurvivorAhead reports whether the sender of b has a longer log than this member, not counting forced recoveries.
func (c *Core) isSurvivorAhead(b *message.Members) bool {
	return c.log.LastLed().Less(cmp.Or(b.LastLed, b.Last))
}

// conflict records a leader whose log contradicts this member's committed entries, or may lack its writes because of a recovery.
type conflict struct {
	leader raft.PeerID
	// commit is this member's commit index at the time. The conflict ends when the commit index rises.
	commit raft.Index
	// recovery is the term of the last forced recovery that the leader knows of.
	recovery raft.Term
	// isApart is set if that recovery is not this member's. This member then refuses every leader that names it.
	isApart bool
}

// contradictedBy returns the leader of the current conflict, or "".
func (c *Core) contradictedBy() raft.PeerID {
	if c.conflict.commit != c.log.Commit() {
		return ""
	}
	return c.conflict.leader
}

// refusesLeader records whether m, a message of the current term, contradicts committed entries or endangers writes. It returns
// true if m comes from a leader that does so under another recovery than this member's. This member then only tells that leader why.
func (c *Core) refusesLeader(m *raft.Message) bool {
	var contradicts, endangers bool
	recovery := raft.Term(m.Envelope.Recovered)
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		contradicts = c.log.ContradictsCommitted(b.Prev) || (b.Prev.Index < c.log.Commit() &&
			slices.ContainsFunc(b.Entries, func(e raft.Entry) bool { return c.log.ContradictsCommitted(e.ID()) }))
		endangers = c.log.AppendEndangersWrites(recovery, b)
	case *message.Heartbeat:
		contradicts = c.log.ContradictsCommitted(b.Acked.Last)
	case *message.InstallSnapshot:
		contradicts = c.log.ContradictsCommitted(b.Meta.Last) || c.log.ContradictsCommitted(b.Meta.Configuration.Recovery)
		endangers = c.log.SnapshotEndangersWrites(recovery, &b.Meta)
	default:
		return false
	}
	if (contradicts || endangers) && !c.stateless() {
		isApart := endangers || recovery != c.log.ConfigurationAt(c.log.Commit()).Recovery.Term
		c.conflict = conflict{m.From, c.log.Commit(), recovery, isApart}
	}
	if !c.conflict.isApart || recovery != c.conflict.recovery || c.contradictedBy() == "" {
		return false
	}
	c.dropMessage(m.From, contradiction)
	c.send(m.From, &message.HeartbeatReply{Contradicts: true})
	return true
}
