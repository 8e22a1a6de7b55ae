package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// bounds checks that the member's pending reads and commands, entry cache and replication windows stay within their
// configured limits (invariant I31).
func (h *History) bounds(s *step) {
	o, a := &h.limits, &s.after
	largest := CommandHead + h.valueBytes + 1024
	h.Check(a.PendingReads <= o.MaxPendingReads, "I31 bounds",
		"m%d has %d pending reads, the limit is %d", s.m.Index, a.PendingReads, o.MaxPendingReads)
	// docs/GUARANTEES.md gives the accepted commands and the waiting ones a limit each.
	accepted := a.PendingBytes - a.WaitingBytes
	h.Check(accepted >= 0 && accepted <= o.MaxPendingBytes+int64(largest), "I31 bounds",
		"m%d has %d bytes of accepted commands, the limit is %d", s.m.Index, accepted, o.MaxPendingBytes)
	// A transfer puts accepted commands back among the waiting ones. No new command may join them beyond their limit.
	most := max(o.MaxPendingBytes, s.before.WaitingBytes)
	if isOnlyProposal := s.singleInput && s.m.proposed > 0; s.mayPutCommandsBack() && !isOnlyProposal {
		most = 2 * o.MaxPendingBytes
	}
	h.Check(a.WaitingBytes >= 0 && a.WaitingBytes <= most, "I31 bounds",
		"m%d has %d bytes of waiting commands, the limit is %d", s.m.Index, a.WaitingBytes, most)
	h.Check(a.PendingBytes <= 2*o.MaxPendingBytes+int64(largest), "I31 bounds",
		"m%d holds %d bytes of commands, the limit is %d", s.m.Index, a.PendingBytes, 2*o.MaxPendingBytes)
	cache := 2*o.CacheBytes + largest
	h.Check(a.CachedBytes <= cache || a.CachedBytes <= cache+s.m.bytesFrom(a.Durable+1), "I31 bounds",
		"m%d keeps %d bytes of entries in memory, the limit is %d", s.m.Index, a.CachedBytes, cache)
	for i := range a.Peers {
		p := &a.Peers[i]
		h.Check(p.Inflight <= o.Replication.WindowMessages &&
			p.InflightBytes <= o.Replication.WindowBytes+largest, "I31 bounds",
			"m%d has %d messages with %d bytes in flight to %s", s.m.Index, p.Inflight, p.InflightBytes,
			p.ID)
	}
}

// mayPutCommandsBack reports whether a leadership has ended in the step, a leader is handing over, or a former leader
// has answered forwarded commands.
func (s *step) mayPutCommandsBack() bool {
	return s.before.Leader != s.after.Leader || s.after.Transferring != "" ||
		slices.ContainsFunc(s.received, func(m *raft.Message) bool {
			_, isReply := m.Body.(*message.ProposeReply)
			return isReply && m.From != s.after.Leader
		})
}

// Remembers checks that a member's per-peer tables don't leak (invariant I31). Their sizes must be bounded by the
// cluster's size, whatever the peers send.
func (h *History) Remembers(m *Member, z core.Sizes) {
	n := len(h.members)
	// Allow two replication windows of messages to wait for the disk. The leader can send a second window if the disk
	// hangs during a snapshot install.
	windows := 2 * h.limits.Replication.WindowMessages
	for _, x := range []struct {
		what     string
		is, most int
	}{
		{"messages that wait for the disk", z.HeldMessages, 4*n + windows},
		{"senders of commands", z.Senders, 2 * n},
		{"addresses of peers", z.Addresses, 2 * n},
		{"transfers of leadership", z.Handovers, n},
		{"members that leave", z.Leavers, n},
		{"reads of the log", z.Fetches, n},
	} {
		h.Check(x.is <= x.most, "I31 bounds", "m%d remembers %d %s, and there are only %d machines",
			m.Index, x.is, x.what, n)
	}
}

// batchBounds checks that a message stays within the limit for a batch, unless it carries a single
// entry that is larger.
func (h *History) batchBounds(m *Member, msg *raft.Message) {
	entries := message.EntriesOf(msg.Body)
	if len(entries) < 2 {
		return
	}
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	h.Check(bytes <= h.limits.Replication.BatchBytes, "I31 bounds",
		"m%d sends %d bytes of entries in one message", m.Index, bytes)
}

// bytesFrom returns the size of the member's entries from index i on.
func (m *Member) bytesFrom(i raft.Index) (sum int) {
	for n := int(i) - 1; n < len(m.Current.log); n++ {
		sum += m.Current.log[n].bytes
	}
	return sum
}

// Bytes returns the total size of the uncompacted entries in the member's durable log.
func (h *History) Bytes(m *Member) (sum int) {
	for _, x := range m.Durable.log[m.Durable.base:] {
		sum += x.bytes
	}
	return sum
}

// quiescent checks that nothing has leaked by the end of a run (invariants I31 and I21). All counters of pending and
// in-flight work must be zero, and every client operation must have been answered.
func (h *History) quiescent(group []*Member) {
	for _, m := range group {
		a := &m.Status
		h.Check(a.PendingReads == 0 && a.PendingBytes == 0, "I31 bounds",
			"m%d counts %d reads and %d bytes as pending, and nothing is in flight", m.Index, a.PendingReads,
			a.PendingBytes)
		for i := range a.Peers {
			if n := h.member(a.Peers[i].ID); n != nil && n.Hostile {
				continue
			}
			h.Check(a.Peers[i].Inflight == 0 && a.Peers[i].InflightBytes == 0, "I31 bounds",
				"m%d counts %d messages with %d bytes as in flight to %s, and all are answered", m.Index,
				a.Peers[i].Inflight, a.Peers[i].InflightBytes, a.Peers[i].ID)
		}
	}
	for _, o := range h.ops {
		h.Check(o.Fate != Open && (o.Fate != Placed || !slices.Contains(group, o.Member)),
			"I21 one outcome", "m%d has not answered operation %d", o.Member.Index, o.Serial)
	}
}
