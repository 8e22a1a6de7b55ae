package checkers

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	refusals = "I21 refusals have a reason"

	// repliesKept is how many replies of a member are remembered, to recognize repeated ones.
	repliesKept = 512
)

// forwarded records the commands that a member forwards to its leader. Only those commands may later be reported with
// an unknown outcome.
func (h *History) forwarded(msg *raft.Message) {
	b, ok := msg.Body.(*message.Propose)
	if !ok {
		return
	}
	for i := range b.Commands {
		e := raft.Entry{Kind: raft.EntryCommand, Data: b.Commands[i].Data}
		if n := Serial(&e); b.Commands[i].Kind == 0 && n > 0 && n <= uint64(len(h.ops)) {
			if o := h.ops[n-1]; !o.Forwarded {
				o.Forwarded, o.forwardedAt = true, h.Now
			}
		}
	}
}

// refusedForAReason checks that whenever a member rejects a command or read, the member's state justifies the error
// (invariant I21). For example, ErrBusy requires a full queue. The member may report an unknown outcome only for a
// command that may have reached the leader.
func (h *History) refusedForAReason(s *step) {
	replied := s.noteRefusals()
	for i := range s.out.Placed {
		if p := &s.out.Placed[i]; p.Err != nil && p.ID > 0 && p.ID <= uint64(len(h.ops)) {
			o := h.ops[p.ID-1]
			h.Check(!p.Unknown || o.Forwarded || o.Chunk, refusals,
				"m%d reports an unknown outcome for %d, and has never forwarded it", s.m.Index, o.Serial)
			h.Check(!errors.Is(p.Err, message.ErrFailsTrial) || h.failedTrial(o), exactTrials,
				"m%d reports that %d has failed its trial, and it has not", s.m.Index, o.Serial)
			// The leader waits an election timeout, and its clock may be fast.
			h.Check(!errors.Is(p.Err, message.ErrOverloaded) || (o.Retries && h.Now-o.Start > h.limits.ElectionTimeout*3/4), refusals,
				"m%d reports an overload for %d after %v; its caller retries: %t", s.m.Index, o.Serial, h.Now-o.Start, o.Retries)
			byLeader := replied && s.m.refusals[message.RefusalOf(p.Err)]
			h.leavesNoHole(s, o, p.Err)
			h.Check(byLeader || s.abandons(o, p) || h.mayRefuse(s, o, p.Err), refusals,
				"m%d refuses %d of %d bytes with %v: leader %q, then %q, term %d, pending %d, then %d",
				s.m.Index, o.Serial, o.Bytes, p.Err, s.before.Leader, s.after.Leader, s.after.Term,
				s.before.PendingBytes, s.after.PendingBytes)
		}
	}
	for _, r := range s.out.Reads {
		reason := s.lacksLeader()
		if errors.Is(r.Err, raft.ErrBusy) {
			reason = s.mostReads() >= h.limits.MaxPendingReads
		}
		h.Check(r.Err == nil || reason, refusals,
			"m%d refuses read %d with %v: leader %q, %d reads are pending", s.m.Index, r.ID, r.Err,
			s.before.Leader, s.before.PendingReads)
	}
}

// abandons reports whether the member may give up on a command that it has sent to a leader that was handing over.
func (s *step) abandons(o *Op, p *core.Placed) bool {
	kept := o.Ordered && o.Forwarded && errors.Is(p.Err, raft.ErrTransferring)
	if kept && s.lacksLeader() && s.m.refusals[message.RefusedTransfer] {
		return true // the leader had refused the command, and is lost before the next attempt
	}
	u := &s.m.proposals.succession
	sentEarlier := (o.Forwarded && o.forwardedAt <= u.at) || (o.Chunk && o.Start <= u.at)
	return u.open && sentEarlier && (p.Unknown || kept)
}

// changesLeader reports whether the member's role, leader or term changed in this step. A new bootstrap ID
// (Configuration.Life) also counts, because it makes the member briefly forget its leader.
func (s *step) changesLeader() bool {
	dropsLife := s.config.Life != 0 && s.config.Life != s.m.Configuration().Life
	return s.before.Situation != s.after.Situation || dropsLife
}

// lacksLeader reports whether the member may have been without a leader at any point in this step. A read rejected by
// the leader counts: it makes the member forget the leader, possibly too briefly to show in its status.
func (s *step) lacksLeader() bool {
	refusesRead := func(msg *raft.Message) bool {
		b, ok := msg.Body.(*message.ReadIndexReply)
		return ok && b.Refused && msg.From == s.before.Leader
	}
	return s.before.Leader == "" || s.changesLeader() || slices.ContainsFunc(s.received, refusesRead)
}

// mostPending returns an upper bound on the total size of the member's pending commands while it handled its latest
// inputs.
func (s *step) mostPending(trials bool) int64 {
	most := s.before.PendingBytes + s.m.proposed
	// On a leader, also count the new log entries, because s.m.proposed omits commands that followers forwarded.
	for i := range s.out.Write.Entries {
		if s.before.Role == core.Leader || s.after.Role == core.Leader {
			most += int64(s.out.Write.Entries[i].FrameBytes())
		}
	}
	// With trials, forwarded commands are pending before they are in the log.
	for _, msg := range s.received {
		if b, ok := msg.Body.(*message.Propose); ok && trials && s.before.Role == core.Leader {
			for i := range b.Commands {
				most += int64(raft.FrameHead + len(b.Commands[i].Data))
			}
		}
	}
	return max(most, s.after.PendingBytes)
}

// mostReads returns an upper bound on the number of the member's pending reads at any time during s. It assumes that
// each received message added a read.
func (s *step) mostReads() int {
	if s.singleInput {
		return max(s.before.PendingReads, s.after.PendingReads)
	}
	return max(s.before.PendingReads+len(s.received), s.after.PendingReads+len(s.out.Reads)-1)
}

// mayRefuse reports whether the member's state justifies refusing operation o with err.
func (h *History) mayRefuse(s *step, o *Op, err error) bool {
	a, b := &s.before, &s.after
	switch {
	case errors.Is(err, message.ErrOverloaded):
		return a.Role == core.Leader
	case errors.Is(err, message.ErrTrialStalled):
		// A leader waits two election timeouts at least, and its clock may be fast.
		return s.m.trialAt != 0 && a.Role == core.Leader && h.Now-s.m.trialAt > h.limits.ElectionTimeout*3/2
	case errors.Is(err, raft.ErrBusy) && s.singleInput && !s.changesLeader():
		return h.full(max(a.PendingBytes, b.PendingBytes), o.Bytes)
	case errors.Is(err, raft.ErrBusy):
		// Add 0 bytes, because s.m.mostPending already includes the rejected command's size.
		return h.full(s.m.mostPending, 0)
	case errors.Is(err, raft.ErrNotAllowed):
		return o.Chunk && !(s.config.IsVoter(s.m.ID) && s.m.Configuration().IsVoter(s.m.ID))
	case errors.Is(err, raft.ErrDiskFull):
		full := func(p core.PeerStatus) bool {
			votes := s.config.IsVoter(p.ID) || s.m.Configuration().IsVoter(p.ID)
			return p.DiskFull || (p.Witness.Full() && votes)
		}
		// A leader may hear of the full disk and step down in one step, and then neither status shows the follower.
		warns := func(msg *raft.Message) bool {
			r, ok := msg.Body.(*message.HeartbeatReply)
			return ok && r.DiskFull && a.Role == core.Leader && s.changesLeader()
		}
		return s.m.ShortOfRoom || slices.ContainsFunc(a.Peers, full) || slices.ContainsFunc(b.Peers, full) ||
			slices.ContainsFunc(s.received, warns)
	case errors.Is(err, raft.ErrTransferring):
		return a.Transferring != "" || b.Transferring != "" || a.LacksState || b.LacksState ||
			// If the member handled several inputs, a leadership transfer may have begun and ended without showing in
			// its status.
			(!s.singleInput && (len(s.out.Transfers) > 0 || s.changesLeader()))
	case errors.Is(err, message.ErrFailsTrial), errors.Is(err, message.ErrCannotApply):
		return h.Trials != nil && a.Role == core.Leader
	case errors.Is(err, raft.ErrTooLarge):
		return o.Bytes > h.limits.MaxCommandBytes
	case errors.Is(err, raft.ErrTermChanged):
		return o.ExpectTerm != 0 && (o.ExpectTerm != a.Term || o.ExpectTerm != b.Term)
	case errors.Is(err, raft.ErrNotLeader):
		return (o.NoForward || h.limits.Foreign) && !s.leads()
	}
	return s.lacksLeader()
}

// full reports whether adding a command of the given size to the pending bytes would exceed MaxPendingBytes.
func (h *History) full(pending int64, bytes int) bool {
	return pending+int64(raft.FrameHead+bytes) > h.limits.MaxPendingBytes
}

// noteRefusals records why the leader rejected this member's forwarded commands, and reports whether a ProposeReply has
// just arrived. The reasons are kept while commands are pending, because the member may handle an out-of-order reply
// later.
func (s *step) noteRefusals() (replied bool) {
	// The commands that an old leader has yet to answer don't count in PendingBytes.
	if s.before.PendingBytes == 0 && !s.m.proposals.succession.open {
		clear(s.m.refusals[:])
	}
	for _, msg := range s.received {
		if b, ok := msg.Body.(*message.ProposeReply); ok {
			replied = true
			for _, r := range b.Refused {
				s.m.refusals[r] = true
			}
		}
	}
	return replied
}

// busyIsTrue checks that a leader rejects a forwarded command as RefusedBusy only if its queue of pending commands is
// full. Retransmitted replies are not checked again.
func (h *History) busyIsTrue(m *Member, msg *raft.Message) {
	b, ok := msg.Body.(*message.ProposeReply)
	if !ok || m.Status.Term != msg.Term || slices.Contains(m.replies, b) {
		return
	}
	m.replies = append(m.replies, b)
	if len(m.replies) > repliesKept {
		m.replies = m.replies[1:]
	}
	largest := max(h.limits.MaxCommandBytes, CommandHead+h.valueBytes)
	for _, r := range b.Refused {
		h.Check(r != message.RefusedBusy || h.full(m.mostPending, largest), refusals,
			"m%d replies to %s that it is busy, with only %d bytes pending", m.Index, msg.To,
			m.Status.PendingBytes)
	}
}
