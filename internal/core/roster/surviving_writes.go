package roster

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a forced recovery (the core's forced_recovery.go) from destroying writes that another survivor has. Before the
// recovery, a member compares its log with those of the other members. After it, a member whose committed entries the
// recovered group lacks stays out of that group, because the leader's next snapshot would replace them.
//
// A restart can make a member forget what is committed. So writes need no commit index: their member stays out if the
// recovered log lacks them, unless that log proves that they were never committed (raftlog/recovered_writes.go).

// Survivor is a peer that this member has asked for its last entry; see [View.CompareLogs].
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
func (v *View) CompareLogs(voters []raft.Peer, hasLostLog func(raft.PeerID) bool) {
	v.survivors = nil
	// An earlier attempt that has found no leader may have replaced the members already.
	former := cmp.Or(v.log.NewestConfiguration((*raft.Configuration).Founded), &raft.Configuration{})
	for i, p := range slices.Concat(voters, v.configuration().Members(), former.Members()) {
		asked := slices.ContainsFunc(v.survivors, func(s Survivor) bool { return s.ID == p.ID })
		if asked || p.ID == v.o.ID || p.Priority == raft.Witness {
			continue
		}
		named := i < len(voters)
		if addr, known := v.Address(p.ID); !named && (known || v.MustAvoid(p.ID, p.Addr)) {
			p.Addr = addr
		}
		_, hadLog := former.Peer(p.ID)
		v.survivors = append(v.survivors, Survivor{ID: p.ID, MustAnswer: named && hadLog && !hasLostLog(p.ID)})
		v.member.SendAt(p.ID, p.Addr, &message.AskMembers{Addr: v.o.Addr})
	}
}

// noteSurvivor records an answer to [View.CompareLogs], and reports whether its sender was asked.
func (v *View) noteSurvivor(from raft.PeerID, b *message.Members) bool {
	at := slices.IndexFunc(v.survivors, func(s Survivor) bool { return s.ID == from })
	if at < 0 {
		return false
	}
	s := &v.survivors[at]
	s.Answered, s.Last, s.Ahead = true, b.Last, v.isSurvivorAhead(b)
	ledUnder := b.LedUnder
	if b.Configuration.Founded() {
		ledUnder = b.Configuration.Recovery.Term
	}
	s.LedApart = message.AreTwoRecoveries(v.log.LedUnder().Term, ledUnder)
	return true
}

// isSurvivorAhead reports whether the sender of b has a longer log than this member, not counting forced recoveries.
func (v *View) isSurvivorAhead(b *message.Members) bool {
	return v.log.LastLed().Less(cmp.Or(b.LastLed, b.Last))
}

// Contradiction is the reason for dropping the message of a leader that contradicts committed entries.
const Contradiction = "it claims to lead, but contradicts committed entries"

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
func (v *View) contradictedBy() raft.PeerID {
	if v.conflict.commit != v.log.Commit() {
		return ""
	}
	return v.conflict.leader
}

// RefusesLeader records whether m, a message of the current term, contradicts committed entries or endangers writes. It returns
// true if m comes from a leader that does so under another recovery than this member's. This member then only tells that leader why.
func (v *View) RefusesLeader(m *raft.Message) bool {
	var contradicts, endangers bool
	recovery := raft.Term(m.Envelope.Recovered)
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		contradicts = v.log.ContradictsCommitted(b.Prev) || (b.Prev.Index < v.log.Commit() &&
			slices.ContainsFunc(b.Entries, func(e raft.Entry) bool { return v.log.ContradictsCommitted(e.ID()) }))
		endangers = v.log.AppendEndangersWrites(recovery, b)
	case *message.Heartbeat:
		contradicts = v.log.ContradictsCommitted(b.Acked.Last)
	case *message.InstallSnapshot:
		contradicts = v.log.ContradictsCommitted(b.Meta.Last) || v.log.ContradictsCommitted(b.Meta.Configuration.Recovery)
		endangers = v.log.SnapshotEndangersWrites(recovery, &b.Meta)
	default:
		return false
	}
	if (contradicts || endangers) && !v.o.Witness && !v.log.LacksState() {
		isApart := endangers || recovery != v.log.ConfigurationAt(v.log.Commit()).Recovery.Term
		v.conflict = conflict{m.From, v.log.Commit(), recovery, isApart}
	}
	if !v.conflict.isApart || recovery != v.conflict.recovery || v.contradictedBy() == "" {
		return false
	}
	v.DropMessage(m.From, Contradiction)
	v.send(m.From, &message.HeartbeatReply{Contradicts: true})
	return true
}
