package witness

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

// forwarded notes the commands that a member sends to its leader. Only of those it may report later
// that the outcome is unknown.
func (h *History) forwarded(msg *raft.Message) {
	b, ok := msg.Body.(*message.Propose)
	if !ok {
		return
	}
	for i := range b.Commands {
		e := raft.Entry{Kind: raft.EntryCommand, Data: b.Commands[i].Data}
		if n := Serial(&e); b.Commands[i].Kind == 0 && n > 0 && n <= uint64(len(h.ops)) {
			h.ops[n-1].Forwarded = true
		}
	}
}

// refusedForAReason is the part of I21 that callers notice: a command or a read is refused only for
// a reason that exists, and a command counts as unknown only if the leader may have it.
//
// The reason is looked for in the member's status before and after the step. Where a step had
// several inputs, or the leader may have refused, any reason is accepted.
func (h *History) refusedForAReason(s *step) {
	replied := s.noteRefusals()
	for i := range s.out.Placed {
		if p := &s.out.Placed[i]; p.Err != nil && p.ID > 0 && p.ID <= uint64(len(h.ops)) {
			o := h.ops[p.ID-1]
			h.Check(!p.Unknown || o.Forwarded || o.Chunk, refusals,
				"m%d reports an unknown outcome for %d, and has never forwarded it", s.m.Index, o.Serial)
			byLeader := replied && s.m.refusals[message.RefusalOf(p.Err)]
			h.Check(byLeader || h.mayRefuse(s, o, p.Err), refusals,
				"m%d refuses %d of %d bytes with %v: leader %q, then %q, term %d, pending %d, then %d",
				s.m.Index, o.Serial, o.Bytes, p.Err, s.before.Leader, s.after.Leader, s.after.Term,
				s.before.PendingBytes, s.after.PendingBytes)
		}
	}
	for _, r := range s.out.Reads {
		busy := max(s.before.PendingReads, s.after.PendingReads) >= h.limits.MaxPendingReads
		h.Check(r.Err == nil || !s.singleInput || s.changesLeader() || s.before.Leader == "" ||
			errors.Is(r.Err, raft.ErrBusy) && busy, refusals,
			"m%d refuses read %d with %v: leader %q, %d reads are pending", s.m.Index, r.ID, r.Err,
			s.before.Leader, s.before.PendingReads)
	}
}

// changesLeader reports whether the member's role, leader or term changed in the step. A member
// that gives up an uncommitted life of the group forgets its leader, too, and follows it anew.
func (s *step) changesLeader() bool {
	dropsLife := s.config.Life != 0 && s.config.Life != s.m.Configuration().Life
	return s.before.Situation != s.after.Situation || dropsLife
}

// mayRefuse reports whether the error agrees with the state of the member.
func (h *History) mayRefuse(s *step, o *Op, err error) bool {
	if !s.singleInput || s.changesLeader() {
		return true // several things happened
	}
	switch {
	case errors.Is(err, raft.ErrBusy):
		return h.full(s.before.PendingBytes, o.Bytes) || h.full(s.after.PendingBytes, o.Bytes)
	case errors.Is(err, raft.ErrNotAllowed):
		return o.Chunk && !s.m.Configuration().IsVoter(s.m.ID)
	case errors.Is(err, raft.ErrDiskFull):
		return true // no status shows the free space, here or on a quorum
	case errors.Is(err, raft.ErrTransferring):
		return s.before.Transferring != "" || s.after.Transferring != "" || s.after.LacksState
	case errors.Is(err, raft.ErrTooLarge):
		return o.Bytes > h.limits.MaxCommandBytes
	case errors.Is(err, raft.ErrTermChanged):
		return o.ExpectTerm != 0 && o.ExpectTerm != s.after.Term
	case errors.Is(err, raft.ErrNotLeader):
		return (o.NoForward || h.limits.Foreign) && s.after.Role != core.Leader
	}
	return s.before.Leader == ""
}

// full reports whether the pending commands leave no room for one more of that size.
func (h *History) full(pending int64, bytes int) bool {
	return pending+int64(raft.FrameHead+bytes) > h.limits.MaxPendingBytes
}

// noteRefusals notes why the leader has refused forwarded commands, and reports whether it has
// replied in this step. A reply may release later ones, which had overtaken it.
func (s *step) noteRefusals() (replied bool) {
	if s.before.PendingBytes == 0 {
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

// busyIsTrue checks a leader that refuses forwarded commands because it is busy: it is, or was when
// it first said so.
func (h *History) busyIsTrue(m *Member, msg *raft.Message) {
	b, ok := msg.Body.(*message.ProposeReply)
	if !ok || m.Status.Term != msg.Term || slices.Contains(m.replies, b) {
		return
	}
	if m.replies = append(m.replies, b); len(m.replies) > repliesKept {
		m.replies = m.replies[1:]
	}
	largest := max(h.limits.MaxCommandBytes, CommandHead+h.valueBytes)
	for _, r := range b.Refused {
		h.Check(r != message.RefusedBusy || m.mayRefuse || h.full(m.Status.PendingBytes, largest),
			refusals, "m%d replies to %s that it is busy, with only %d bytes pending", m.Index, msg.To,
			m.Status.PendingBytes)
	}
}
