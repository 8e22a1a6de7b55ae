package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The invariants of docs/internals/decisions/0026-witnesses.md. Their checkers rely on whether each machine was
// started as a witness, and on their own copies of the logs.
const (
	rebuilds = "I76 every majority can rebuild the state"
	NoState  = "I77 a witness is no source of state"
	bounded  = "I78 a witness keeps a bounded log, and leads briefly"

	KeepsOnlyLacking = "I79 a witness passes on what a voter lacks, and then discards it"
)

// witnesses runs the witness checkers on a step.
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

// majoritiesRebuild is I76: every majority of the committed voters that has kept its data can rebuild every committed
// entry. The majority's longest log reaches the last committed entry (I9). If that log is the witness's, another member
// of the majority must have the entries that the witness has discarded, in its log or in its state.
//
// So the witness must not form a majority with full voters that lack those entries. In a joint configuration the check
// covers the new voters, which are about to decide alone. The old voters can no longer decide alone.
func (h *History) majoritiesRebuild(k *raft.Configuration) {
	for _, w := range h.members {
		if !w.Witness || !h.keptData(k, w) {
			continue
		}
		base := w.Current.base
		if i := w.newestSnapshot; i > 0 && w.Durable.chain(i) != h.committed[i-1].chain {
			base = max(base, i) // a restart resets the log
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

// keptData reports whether a voter has the incarnation that k records, and every entry that it acknowledged.
func (h *History) keptData(k *raft.Configuration, m *Member) bool {
	incarnation := m.Durable.Hard.Incarnation
	return incarnation != 0 && Same(incarnation, Listed(k, m.ID)) && !h.forgot(m.ID, incarnation)
}

// stores reports whether a member's disk has the committed entries up to i, which is not 0.
func (h *History) stores(m *Member, i raft.Index) bool {
	return h.durableChain(m, i) == h.committed[i-1].chain
}

// kindsAreTrue is the first part of I77: a leader records an incarnation as a witness exactly if it runs as one.
// Otherwise the group would count on a state that does not exist.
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

// givesNoState is the second part of I77: a witness offers no snapshot, appends no command, and holds no lease. Its
// snapshots have only metadata; see [History.Published].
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

// appends reports whether the member, as leader, has appended an entry for which such returns true.
func (s *step) appends(such func(raft.Entry) bool) bool {
	return s.after.Role == core.Leader && slices.ContainsFunc(s.out.Write.Entries,
		func(e raft.Entry) bool { return e.Term == s.after.Term && such(e) })
}

func proposed(e raft.Entry) bool {
	return e.Kind != raft.EntryConfiguration && e.Kind != raft.EntryNoop
}

// limited reports whether a witness's log limit applies to an entry. It does not apply to the entry that aborts a
// restore.
func limited(e raft.Entry) bool {
	c, err := message.DecodeRestoreChunk(e.Data)
	return proposed(e) && (e.Kind != raft.EntryRestore || err != nil || !c.Abandon || c.Number != 0)
}

// InEveryMajority reports whether every majority of the voters includes a voter for which such returns true. With an
// even number of voters, half of them are enough.
func InEveryMajority(voters []raft.Peer, such func(raft.PeerID) bool) bool {
	return !Majority(voters, func(id raft.PeerID) bool { return !such(id) })
}

// StoredInEveryMajority returns the last committed index that, in every majority, some full voter has on disk. A voter
// counts only if it has kept its data.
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

// relaysAreTrue is the part of I79 about messages: only a witness relays, and only committed entries. A voter that
// answers a relay must have the committed entries on its disk, up to the index that it reports.
func (h *History) relaysAreTrue(m *Member, msg *raft.Message) {
	switch b := msg.Body.(type) {
	case *message.Relay:
		last := b.Prev.Index + raft.Index(len(b.Entries))
		h.Check(m.Witness && last <= h.Commit() && (last == 0 || m.Current.chain(last) == h.committed[last-1].chain),
			KeepsOnlyLacking, "m%d relays entries up to %d, and %d is committed", m.Index, last, h.Commit())
	case *message.RelayReply:
		h.Check(b.Stored == 0 || b.Stored <= h.Commit() && h.stores(m, b.Stored), "I11 acks tell the truth",
			"m%d tells the witness that it has stored the committed entries up to %d", m.Index, b.Stored)
	}
}

// sizeError is how much a log may underestimate the size of a range of entries: one 256 KiB step at each end.
const sizeError = 2 * 256 << 10

// reportsItsLog is the first part of I78: a witness reports the size of the entries that it keeps to its leader. It may
// leave out an entry if every majority includes a full voter that has ever stored that entry.
func (h *History) reportsItsLog(m *Member, msg *raft.Message) {
	b, ok := msg.Body.(*message.HeartbeatReply)
	if !ok || !m.Witness || b.Round == 0 { // a reply with round 0 only reports the term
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

// witnessReport is the newest heartbeat reply that a leader has received from a witness among its voters.
type witnessReport struct {
	from  raft.PeerID
	term  raft.Term
	round uint64
	at    time.Duration
	full  bool
	match raft.Index // the witness's match index, at most the commit index
}

// stopsAtLimit is the second part of I78: a leader accepts no command while two conditions hold. The witness reports
// that its log has reached its limit, and the witness has a committed entry that the full voters of some majority lack.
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
		h.Now-last.at > h.limits.ElectionTimeout*8/10 { // the leader's clock may be fast
		return
	}
	h.Check(last.match == 0 || InEveryMajority(k.Voters, func(id raft.PeerID) bool {
		return h.counts(k, id, func(x *Member) bool {
			return !x.Witness && h.durableChain(x, last.match) == s.m.Current.chain(last.match)
		})
	}), bounded, "m%d takes a command although the witness %s is at its limit", s.m.Index, last.from)
}

// leadsBriefly is the third part of I78: a witness transfers leadership once a full voter that may lead has
// acknowledged its whole log.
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
