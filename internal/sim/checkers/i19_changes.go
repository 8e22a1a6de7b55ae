package checkers

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// askedFor checks that each configuration that a leader appends matches a pending request (invariant I19). That is a
// rule of our API, not of §6. Leaving a joint configuration is exempt, because a former leader may have begun that
// change.
func (h *History) askedFor(s *step, before, next *raft.Configuration) {
	goal := settled(next)
	h.Check(h.wanted(goal), "I19 changes are requested", "m%d appends %v, and nobody asked for it",
		s.m.Index, next)
	if before.Joint() {
		return
	}
	var waiting, all []*Request
	for _, r := range s.m.openRequests {
		if r.Transfer || r.Life != s.m.Life || !r.Target.SameMembers(goal) {
			continue
		}
		all = append(all, r)
		if !slices.ContainsFunc(s.out.Changes, func(c core.Changed) bool { return c.ID == r.ID }) {
			waiting = append(waiting, r)
		}
	}
	if len(waiting) == 0 {
		// All matching requests were answered in the same step that appended the configuration. Assume that the append
		// came first.
		waiting = all
	}
	for _, r := range waiting {
		r.appended = true
		h.checkIfIndex(s, r, before)
	}
	h.madeOnce(s, waiting, next)
	h.Check(len(all) > 0, "I19 changes are requested",
		"m%d appends %v, and no caller who asked for it still waits", s.m.Index, next)
}

// Request is a membership change or a transfer of leadership that a member was asked for.
type Request struct {
	ID     uint64
	Member *Member
	// Life is the member's restart counter, Member.Life, at the time of the request.
	Life     uint64
	Transfer bool
	// To is the target of a transfer. If it is empty, the leader chooses.
	To raft.PeerID
	// Target is the configuration that a change should produce.
	Target raft.Configuration
	// IfIndex, if nonzero, is the index of the configuration that the change applies to.
	IfIndex raft.Index
	// Term is the member's term when it received the request, and Led is set if it was the leader then.
	Term     raft.Term
	Led      bool
	Answered bool
	Err      error
	// appended is set once the leader has appended the requested configuration.
	appended bool
	// call is the user's API call that caused this request. It is nil if the simulator submitted the request directly.
	call *Call
}

// Ask records a request for a membership change, based on the member's current configuration.
func (h *History) Ask(m *Member, now *core.Status, edits []message.Edit) *Request {
	r := h.newRequest(m, now)
	if target, err := message.ApplyEdits(&now.Configuration, edits); err == nil {
		r.Target = target
		h.targets = append(h.targets, target)
	}
	return r
}

// AskTransfer records a request for a leadership transfer.
func (h *History) AskTransfer(m *Member, now *core.Status, to raft.PeerID) *Request {
	r := h.newRequest(m, now)
	r.Transfer, r.To = true, to
	m.transferStates = append(m.transferStates, transferStateOf(now))
	return r
}

// newRequest records that a member was asked for a membership change or leadership transfer. It also drops the
// unanswered requests from before the member's last restart.
func (h *History) newRequest(m *Member, now *core.Status) *Request {
	r := &Request{Member: m, Life: m.Life, Term: now.Term, Led: now.Role == core.Leader}
	h.requests = append(h.requests, r)
	r.ID = uint64(len(h.requests))
	m.openRequests = slices.DeleteFunc(m.openRequests,
		func(o *Request) bool { return o.Life != m.Life })
	m.openRequests = append(m.openRequests, r)
	return r
}

// Founded records entry 1 of m's log as the bootstrap configuration, so that the checkers accept it although no leader
// appended it and no caller requested it.
func (h *History) Founded(m *Member) {
	last := m.Durable.Last()
	h.chains[raft.LogID{Term: m.Durable.TermAt(last), Index: last}] = m.Durable.chain(last)
	h.targets = append(h.targets, m.OnDisk().Clone())
}

// Asked returns the target list of voters for each of the member's pending membership changes.
func (m *Member) Asked() (targets [][]raft.Peer) {
	for _, r := range m.openRequests {
		if !r.Transfer && !r.Answered && r.Life == m.Life && len(r.Target.Voters) > 0 {
			targets = append(targets, r.Target.Voters)
		}
	}
	return targets
}

// wanted reports whether a bootstrap, membership change or forced recovery has requested the members of c.
func (h *History) wanted(c *raft.Configuration) bool {
	return slices.ContainsFunc(h.targets, func(t raft.Configuration) bool { return t.SameMembers(c) })
}

// checkIfIndex checks a compare-and-swap membership change: the members must not have changed since log index
// r.IfIndex. It looks at every configuration since then, to catch a change that was reverted.
func (h *History) checkIfIndex(s *step, r *Request, before *raft.Configuration) {
	if r.IfIndex == 0 {
		return
	}
	then := s.m.Current.inForce(r.IfIndex)
	for c := before; c.Index > r.IfIndex; c = s.m.Current.inForce(c.Index - 1) {
		h.Check(c.SameMembers(then), "I19 changes are made once",
			"m%d makes change %d of the configuration at %d, and %v was in force since", s.m.Index, r.ID,
			r.IfIndex, c)
	}
}

// answer marks the admin request with the given ID as answered, and returns it. It fails the run if the request was
// answered before.
func (h *History) answer(m *Member, id uint64, transfer bool) *Request {
	h.Check(id > 0 && id <= uint64(len(h.requests)), "I21 one outcome",
		"m%d answers the unknown request %d", m.Index, id)
	r := h.requests[id-1]
	h.Check(r.Member == m && r.Life == m.Life && !r.Answered && r.Transfer == transfer,
		"I21 one outcome", "m%d answers request %d a second time, or in the name of another member",
		m.Index, id)
	r.Answered = true
	m.openRequests = slices.DeleteFunc(m.openRequests, func(o *Request) bool { return o == r })
	return r
}

// Changed checks the reported result of a membership change (invariant I19). Success means that the requested
// configuration is committed. An error means that m has not appended that configuration, unless ch.Unknown is set.
func (h *History) Changed(m *Member, ch *core.Changed) *Request {
	const name = "I19 answers tell the truth"
	r := h.answer(m, ch.ID, false)
	r.Err = ch.Err
	if ch.Err != nil {
		h.Check(ch.Unknown || !r.appended, name,
			"m%d reports that change %d had no effect (%v), and has appended %v", m.Index, ch.ID, ch.Err,
			&r.Target)
		return r
	}
	i := ch.Configuration.Index
	h.Check(!ch.Unknown && !ch.Configuration.Joint() && ch.Configuration.SameMembers(&r.Target), name,
		"m%d answers change %d to %v with %v", m.Index, ch.ID, &r.Target, &ch.Configuration)
	h.Check(i > 0 && i <= h.Commit() && h.committed[i-1].config.Index == i &&
		equal(h.committed[i-1].config, &ch.Configuration), name,
		"m%d answers change %d with %v of %d, which is not committed there", m.Index, ch.ID,
		&ch.Configuration, i)
	return r
}

// Transferred checks a member's answer to a leadership transfer (invariant I19). After a success, the reported new
// leader must lead or have led. An error must fit m's role: for example, ErrNotLeader is wrong if m was the leader when
// it got the request.
func (h *History) Transferred(m *Member, t *core.Transferred) *Request {
	const name = "I19 answers tell the truth"
	r := h.answer(m, t.ID, true)
	r.Err = t.Err
	s := &m.Status
	leads := h.led(t.To, r.Term, s.Term)
	switch {
	case t.Err == nil:
		h.Check(!t.Unknown && leads && (r.To == "" || r.To == t.To), name,
			"m%d reports that %s leads, the target was %q; its own leader is %q", m.Index, t.To, r.To,
			s.Leader)
	case errors.Is(t.Err, raft.ErrNotLeader) || (errors.Is(t.Err, raft.ErrNoLeader) && !t.Unknown):
		h.Check(!r.Led, name, "m%d led when it was asked, and answers %v", m.Index, t.Err)
	case errors.Is(t.Err, raft.ErrCatchUp) && !t.Unknown:
		h.Check(s.Role == core.Leader && s.Term == r.Term, name,
			"m%d in term %d is %v, transfer %d of term %d to %q failed with %v", m.Index, s.Term, s.Role,
			t.ID, r.Term, r.To, t.Err)
	}
	return r
}

// led reports whether the peer was the leader of any term in the range [from, to].
func (h *History) led(id raft.PeerID, from, to raft.Term) bool {
	for term := from; term <= to; term++ {
		if l := h.leaders[term]; l != nil && l.m.ID == id {
			return true
		}
	}
	return false
}

// handsOver checks two rules of leadership transfer (thesis §3.10). The leader sends TimeoutNow only once the target
// has the leader's whole log on disk. And the leader appends no commands until the transfer has succeeded or failed.
func (h *History) handsOver(s *step) {
	const name = "I19 only an up-to-date voter takes over"
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		if _, ok := msg.Body.(*message.TimeoutNow); !ok || s.after.Role != core.Leader {
			continue
		}
		to, last := h.member(msg.To), s.m.Current.Last()
		h.Check(to != nil && s.m.Configuration().IsVoter(msg.To), name,
			"m%d transfers leadership to %s, which has no vote", s.m.Index, msg.To)
		h.Check(slices.ContainsFunc(h.withFormerDisks(msg.To), func(to *Member) bool {
			return to.Durable.Hard.Term > msg.Term || h.durableChain(to, last) == s.m.Current.chain(last)
		}), name,
			"m%d transfers leadership to %s, whose disk lacks entries up to %d", s.m.Index, msg.To, last)
	}
	// Check that the leader appended no command during a leadership transfer. Check each transfer separately: one step
	// may legally cancel a transfer, append commands, and start another to the same voter.
	from, rest := transferStateOf(&s.before), append(s.m.transferStates, transferStateOf(&s.after))
	s.m.transferStates = nil
	for _, until := range rest {
		if s.leads() && from.to != "" && until.to == from.to {
			h.Check(!hasCommand(s.out.Write.Entries, from.last, until.last), name,
				"m%d appends commands while it transfers leadership to %s", s.m.Index, from.to)
		}
		from = until
	}
}

// transferState records a member's leadership transfer target and last log index at one moment.
type transferState struct {
	to   raft.PeerID // empty if there is no transfer
	last raft.Index
}

func transferStateOf(s *core.Status) transferState {
	return transferState{s.Transferring, s.Last.Index}
}

// hasCommand reports whether entries has a command with an index in (after, upTo].
func hasCommand(entries []raft.Entry, after, upTo raft.Index) bool {
	return slices.ContainsFunc(entries, func(e raft.Entry) bool {
		return e.Kind == raft.EntryCommand && after < e.Index && e.Index <= upTo
	})
}

// allAnswered checks, at the end of a run, that every membership change and leadership transfer was answered (invariant
// I19). The final configuration must be one that a caller requested, and must not be joint.
func (h *History) allAnswered(group []*Member) {
	for _, r := range h.requests {
		h.Check(r.Answered || r.Life != r.Member.Life, "I21 one outcome",
			"m%d has not answered request %d", r.Member.Index, r.ID)
	}
	for _, c := range h.calls {
		h.nothingDone(c)
	}
	for _, m := range group {
		c := m.Configuration()
		h.Check(!c.Joint() && h.wanted(c), "I19 joint state ends",
			"m%d ends with %v, which is joint, or nobody asked for it", m.Index, c)
	}
}
