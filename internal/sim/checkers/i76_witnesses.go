package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These constants name the invariants about witnesses; see docs/internals/decisions/0026-witnesses.md. The checkers use
// the simulator's own records of the logs and of which machines are witnesses, not the members' reports.
const (
	rebuilds = "I76 every majority can rebuild the state"
	NoState  = "I77 a witness is no source of state"
	bounded  = "I78 a witness keeps a bounded log, and leads briefly"

	KeepsOnlyLacking = "I79 a witness passes on what a voter lacks, and then discards it"
)

func (h *History) witnesses(s *step) {
	if !h.Witnesses {
		return
	}
	h.majoritiesRebuild(h.Members())
	h.kindsAreTrue(s)
	h.givesNoState(s)
	h.stopsAtLimit(s)
	h.leadsBriefly(s)
}

// majoritiesRebuild checks that every majority of voters with intact disks can rebuild the committed state (invariant
// I76).
//
// A witness has no state machine, so it keeps nothing of the entries that it compacts. Every majority therefore needs a
// regular voter that has them. In a joint configuration, a majority of only the old voters is exempt, because it can't
// decide anything.
func (h *History) majoritiesRebuild(k *raft.Configuration) {
	for _, w := range h.members {
		if !w.Witness || !h.keptData(k, w) {
			continue
		}
		if h.Excuse(LostMajority, h.reset != nil && h.reset.dropped && k.Index <= h.reset.kept) {
			continue // a forced recovery has given up this witness, and has dropped entries that it may have compacted
		}
		base := h.compacted(&w.Current)
		if i := w.newestSnapshot; i > 0 && w.Durable.chain(i) != h.committed[i-1].chain {
			// The witness's log does not match its snapshot, so a restart would discard the entries up to i. Count them
			// as compacted already.
			base = max(base, i)
		}
		cutOff := func(id raft.PeerID) bool {
			m := h.member(id)
			return h.keptData(k, m) && (m.Witness || !h.stores(m, base))
		}
		if base > 0 && Quorum(settled(k), cutOff) &&
			(settled(k).IsVoter(w.ID) || Quorum(k, cutOff)) {
			h.fail(rebuilds, "the log of the witness m%d begins after %d, and a majority of %v has no full "+
				"voter with the entries up to there", w.Index, base, k)
		}
	}
}

// keptData reports whether voter m still has the disk that configuration k records for it, and all entries that it has
// acknowledged.
func (h *History) keptData(k *raft.Configuration, m *Member) bool {
	incarnation := m.Durable.Hard.Incarnation
	return incarnation != 0 && Same(incarnation, Listed(k, m.ID)) && !h.forgot(m.ID, incarnation)
}

// stores reports whether a member's disk has the committed entries up to index i. The index must not be 0.
func (h *History) stores(m *Member, i raft.Index) bool {
	return h.durableChain(m, i) == h.committed[i-1].chain
}

// kindsAreTrue checks that a leader's new configuration marks a voter as a witness exactly if that voter runs as one
// (invariant I77). Otherwise the group could rely on a witness for a copy of the state machine, which a witness does
// not have.
func (h *History) kindsAreTrue(s *step) {
	k := s.m.Configuration()
	if k == s.config || s.after.Role != core.Leader {
		return
	}
	for _, n := range k.Incarnations {
		for _, m := range h.withFormerDisks(n.ID) {
			h.Check(!Same(m.Durable.Hard.Incarnation, n.Number) || m.Witness == k.IsWitness(n.ID), NoState,
				"m%d gives m%d a vote in %v, as the wrong kind of member", s.m.Index, m.Index, k)
		}
	}
}

// givesNoState checks that a witness, which has no state machine, never offers a snapshot, accepts a command as leader,
// or holds a lease (invariant I77). [History.Published] checks that its snapshots contain only metadata.
func (h *History) givesNoState(s *step) {
	if !s.m.Witness {
		return
	}
	for i := range s.out.Messages {
		_, offers := s.out.Messages[i].Body.(*message.InstallSnapshot)
		h.Check(!offers, NoState, "m%d offers a snapshot", s.m.Index)
	}
	h.Check(!s.appends(proposed), NoState, "m%d takes a command", s.m.Index)
	h.Check(!s.m.holdsLease(), NoState, "m%d holds a lease", s.m.Index)
}

// appends reports whether the member, as leader, has just appended an entry that satisfies the predicate.
func (s *step) appends(such func(raft.Entry) bool) bool {
	return s.after.Role == core.Leader && slices.ContainsFunc(s.out.Write.Entries,
		func(e raft.Entry) bool { return e.Term == s.after.Term && such(e) })
}

func proposed(e raft.Entry) bool {
	return e.Kind != raft.EntryConfiguration && e.Kind != raft.EntryNoop
}

// limited reports whether a leader must reject e while a witness's log is full. The only proposal still allowed is
// aborting a backup restore.
func limited(e raft.Entry) bool {
	c, err := message.DecodeRestoreChunk(e.Data)
	return proposed(e) && (e.Kind != raft.EntryRestore || err != nil || !c.Abandon || c.Number != 0)
}

// InEveryMajority reports whether every majority of the voters includes at least one voter that satisfies the
// predicate. That is the case if at least half of the voters satisfy it.
func InEveryMajority(voters []raft.Peer, such func(raft.PeerID) bool) bool {
	return !Majority(voters, func(id raft.PeerID) bool { return !such(id) })
}

// StoredInEveryMajority returns the highest committed index that every majority has on the intact disk of at least one
// non-witness voter.
func (h *History) StoredInEveryMajority() raft.Index {
	k, i := h.Members(), h.Commit()
	has := func(id raft.PeerID) bool {
		m := h.member(id)
		return !m.Witness && h.keptData(k, m) && h.stores(m, i)
	}
	for i > 0 && !(InEveryMajority(k.Voters, has) && (!k.Joint() || InEveryMajority(k.Outgoing, has))) {
		i--
	}
	return i
}

// BytesAfter returns the size of a member's entries after index i.
func (h *History) BytesAfter(m *Member, i raft.Index) int {
	return m.bytesFrom(max(i, m.Current.base) + 1)
}

// relaysAreTrue checks the Relay messages, with which a witness forwards entries to a voter that lacks them (invariant
// I79). Only a witness may send them, and only with committed entries. A voter that replies must have the committed
// entries on disk, up to the index that it reports.
func (h *History) relaysAreTrue(m *Member, msg *raft.Message) {
	switch b := msg.Body.(type) {
	case *message.Relay:
		last := b.Prev.Index + raft.Index(len(b.Entries))
		h.Check(m.Witness && last <= h.Commit() && (last == 0 || m.Current.chain(last) == h.committed[last-1].chain),
			KeepsOnlyLacking, "m%d relays entries up to %d, and %d is committed", m.Index, last, h.Commit())
	case *message.RelayReply:
		h.Check(b.Stored == 0 || (b.Stored <= h.Commit() && h.stores(m, b.Stored)), "I11 acks tell the truth",
			"m%d tells the witness that it has stored the committed entries up to %d", m.Index, b.Stored)
	}
}

// sizeError is how much a log may underestimate the size of a range of entries. A log tracks sizes with a granularity
// of 256 KiB, and can be off by that much at each end of the range.
const sizeError = 2 * 256 << 10

// reportsItsLog checks that a witness does not underreport its log size in a heartbeat reply (invariant I78). It must
// count each entry until every majority includes a regular voter that has stored the entry.
func (h *History) reportsItsLog(m *Member, msg *raft.Message) {
	b, ok := msg.Body.(*message.HeartbeatReply)
	// Check only a witness's heartbeat replies. Skip those with Round 0, which only report a term and carry no log
	// size.
	if !ok || !m.Witness || b.Round == 0 {
		return
	}
	keeps, k := 0, h.Members()
	for i := min(b.Received, h.Commit(), m.Current.Last()); i > m.Current.base; i-- {
		if InEveryMajority(k.Voters, func(id raft.PeerID) bool {
			return slices.ContainsFunc(h.withFormerDisks(id), func(x *Member) bool {
				return !x.Witness && h.stores(x, i)
			})
		}) {
			break
		}
		keeps += m.Current.log[i-1].bytes
	}
	h.Check(b.Witness.Limit > 0 && (!k.IsVoter(m.ID) || k.Joint() ||
		int64(keeps) <= b.Witness.Bytes+sizeError+int64(2*h.valueBytes)), bounded,
		"m%d keeps %d bytes for full voters, and reports %+v", m.Index, keeps, b.Witness)
}

// witnessReport records the leader's latest heartbeat reply from a voting witness.
type witnessReport struct {
	from  raft.PeerID
	term  raft.Term
	round uint64
	at    time.Duration
	full  bool
	// match is the witness's match index, capped at the leader's commit index.
	match raft.Index
}

// stopsAtLimit checks that a leader accepts no command while a witness reports a full log (invariant I78). A witness
// that can already make room is ignored: enough regular voters have stored its committed entries.
func (h *History) stopsAtLimit(s *step) {
	k, last := s.m.Configuration(), s.m.witnessReport
	for _, msg := range s.received {
		b, ok := msg.Body.(*message.HeartbeatReply)
		r := &s.m.witnessReport
		if ok && k.IsVoter(msg.From) && k.IsWitness(msg.From) && msg.Term == s.after.Term &&
			(msg.Term != r.term || msg.From != r.from || b.Round >= r.round) {
			has := min(b.Match, s.before.Committed)
			*r = witnessReport{msg.From, msg.Term, b.Round, h.Now, b.Witness.Full(), has}
		}
	}
	if !s.leads() || !s.appends(limited) || last != s.m.witnessReport || !last.full ||
		last.term != s.after.Term || !k.IsVoter(last.from) || h.member(last.from).LostBefore() ||
		// Skip the check if the witness's last heartbeat reply is so old that the leader may ignore it. The factor of
		// 0.8 allows for a fast clock on the leader.
		h.Now-last.at > h.limits.ElectionTimeout*8/10 {
		return
	}
	h.Check(last.match == 0 || InEveryMajority(k.Voters, func(id raft.PeerID) bool {
		return h.counts(k, id, func(x *Member) bool {
			return !x.Witness && h.durableChain(x, last.match) == s.m.Current.chain(last.match)
		})
	}), bounded, "m%d takes a command although the witness %s is at its limit", s.m.Index, last.from)
}

// leadsBriefly checks that a witness starts to transfer its leadership as soon as an electable voter has caught up
// (invariant I78).
func (h *History) leadsBriefly(s *step) {
	k := s.m.Configuration()
	if !s.m.Witness || !s.leads() || k != s.config || k.Joint() {
		return
	}
	for _, msg := range s.received {
		b, ok := msg.Body.(*message.AppendEntriesReply)
		current := ok && msg.Term == s.after.Term && !b.Reject && b.Match == s.m.Current.Last() &&
			mayLead(k, msg.From) && b.Incarnation == Listed(k, msg.From) &&
			!h.member(msg.From).LostBefore() && !h.forgot(msg.From, b.Incarnation)
		h.Check(!current || s.before.Transferring != "" || s.after.Transferring != "", bounded,
			"the witness m%d goes on leading although %s is up to date", s.m.Index, msg.From)
	}
}
