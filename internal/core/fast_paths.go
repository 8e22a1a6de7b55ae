package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file has optimizations that save messages, event loop iterations and memory. The protocol is correct without
// them, and they change no decision of the paper. They only make messages and inputs arrive earlier or later.

// Followers normally learn the commit index from the next AppendEntries. If there is none, the leader sends the index
// in a separate message:
//
//   - An idle follower gets the message once the leader has applied the entries. By then the waiting callers may have
//     proposed more entries, which makes the message unnecessary.
//   - Every follower gets it after announceAfter, even if its acknowledgement is still in flight. Waiting for that
//     would cost a distant member a second round trip.
//   - In a Host, every follower gets it at once if writes are rare. More entries are then unlikely, so waiting would
//     only cost a timer and two wake-ups.

// announceAfter is how long a leader waits to piggyback a new commit index on an AppendEntries, before it sends the
// index in a separate message.
const announceAfter = time.Millisecond

// sparseAfter is the minimum pause between two commits at which writes count as sparse.
const sparseAfter = 20 * announceAfter

// announcement is a commit index that all followers must be sent by a deadline. It is zero if none is pending.
type announcement struct {
	commit raft.Index
	at     time.Duration
}

// planAnnouncement schedules a message that tells followers the new commit index, unless one is scheduled already.
func (c *Core) planAnnouncement() {
	if l := c.leading; l.announce.commit == 0 {
		l.announce = announcement{c.box.Commit(), l.committedAt + announceAfter}
	}
}

// announceCommit sends the commit index to the followers that have not received it in an AppendEntries.
func (c *Core) announceCommit() {
	l, commit := c.leading, c.box.Commit()
	if l.announce.commit != 0 && l.deferral.pause >= sparseAfter && commit == c.tail.Last().Index &&
		c.allRelyOnHosts() {
		c.announceAtOnce()
	}
	overdue, forIdle := raft.Index(0), min(c.applied, commit)
	if l.announce.commit != 0 && c.now >= l.announce.at {
		overdue, l.announce = l.announce.commit, announcement{}
		if overdue < commit {
			c.planAnnouncement()
		}
		forIdle = max(forIdle, overdue)
	}
	if c.now-l.committedAt >= announceAfter {
		forIdle = commit
	}
	for _, p := range l.peers {
		i, ok := p.AnnounceCommit(forIdle)
		// A peer of protocol revision 0, like a member of another library, must never be sent a commit index above its
		// match index.
		if !ok && overdue != 0 && c.understands(p.ID, envelope.Revision1) {
			i, ok = p.AnnounceOverdue(overdue, commit)
		}
		if ok && i > p.toldAhead {
			c.send(p.ID, &message.Heartbeat{Commit: i})
		}
	}
}

// announceAtOnce sends the commit index to every follower that was already sent the entry at that index, without
// waiting for its acknowledgement. One message is enough even if it overtakes the entry, because a follower in a Host
// remembers the index until the entry arrives.
func (c *Core) announceAtOnce() {
	l, commit := c.leading, c.box.Commit()
	l.announce = announcement{}
	for _, p := range l.peers {
		if p.support.live && p.State == replicator.Replicate && p.Next > commit {
			p.toldAhead = commit
			c.send(p.ID, &message.Heartbeat{Commit: commit})
		}
	}
}

// Confirming reads with a minimal quorum. On a fast network, sending and receiving is most of a read's cost. So a
// heartbeat round for reads goes only to the quorum that confirmed the previous round, if that round was quick. The
// other voters get the heartbeat if that quorum is late. To the rest of the protocol this looks like a delayed or
// lost heartbeat.

const (
	quickRound = 500 * time.Microsecond
	// skipFor is how long a read round waits before it includes the voters that it skipped. It is the extra latency of
	// one read when a voter that was asked fails.
	skipFor = 2 * quickRound
)

// bareQuorum lists the voters that a round for reads leaves out, because the last one did not need
// them.
type bareQuorum struct {
	// needless lists the voters that the last round did not need. It is empty if that round was slow.
	needless []raft.PeerID
	// skipped lists the voters that were left out of the oldest round in flight.
	skipped []raft.PeerID
}

// noteQuorum records which voters were not needed to confirm the reads of a round, so that the next round can skip
// them.
func (c *Core) noteQuorum(round uint64) {
	t := &c.reads.bareQuorum
	t.needless, t.skipped = t.needless[:0], t.skipped[:0]
	for _, p := range c.leading.peers {
		if p.AnsweredRound < round && c.now-time.Duration(round) < quickRound {
			t.needless = append(t.needless, p.ID)
		}
	}
}

// skipVoter reports whether the round being sent leaves out a voter. A voter that waits for a read is never left out,
// because it needs the heartbeat's commit index.
func (c *Core) skipVoter(id raft.PeerID) bool {
	r := &c.reads
	if len(r.inRound) > 0 || !slices.Contains(r.bareQuorum.needless, id) ||
		slices.ContainsFunc(r.waiting, func(w read) bool { return w.from == id }) {
		return false
	}
	r.bareQuorum.skipped = append(r.bareQuorum.skipped, id)
	return true
}

// skippedUntil returns when askSkippedVoters is due.
func (c *Core) skippedUntil() time.Duration {
	if r := &c.reads; len(r.bareQuorum.skipped) > 0 {
		return time.Duration(r.inRound[0].round) + skipFor
	}
	return notDue
}

func (c *Core) askSkippedVoters() {
	if c.now < c.skippedUntil() {
		return
	}
	t := &c.reads.bareQuorum
	for _, p := range c.leading.peers {
		if slices.Contains(t.skipped, p.ID) {
			c.sendHeartbeat(p)
		}
	}
	t.skipped = t.skipped[:0]
}

// Shortcuts says which calls to the core the caller can skip or postpone. The zero value skips nothing, and is always
// correct. Other values occur only during steady replication, which is nearly all the time.
//
// The caller must make a postponed call at the start of the next iteration of the member's event loop, whatever
// triggers that iteration.
type Shortcuts struct {
	// Drained is set if another Take would find nothing before the next deadline.
	Drained bool
	// WrittenWaits is set if [Core.Written] can be postponed, because it would cause no output and move no deadline
	// forward.
	WrittenWaits bool
	// AppliedWaits is set if [Core.Applied] can be postponed, because it would cause no output and move no deadline
	// forward.
	AppliedWaits bool
}

// maxWaitingBytes limits the size of the entries for which [Core.Applied] may be postponed. Until that call, they
// count against the memory that the members of a Host share.
const maxWaitingBytes = 4 << 10

// TakeWithShortcuts is [Core.Take]. It also returns shortcuts, which hold until the next input.
func (c *Core) TakeWithShortcuts(o *Output) (found bool, shortcuts Shortcuts) {
	// Require steady replication before Take as well as after it. If a leadership transfer or membership change ends
	// during Take, the work that was waiting for it may need another Take.
	wasSteady := c.steady()
	found = c.Take(o)
	// If Take has started a heartbeat round, the leader's periodic check of the members' metadata may have become due
	// (reviewDue). That check needs another Take, so the caller must not skip it.
	if !wasSteady || !c.steady() || c.reviewDue() || c.dispatched < c.box.Commit() {
		return found, Shortcuts{}
	}
	return found, Shortcuts{
		Drained: true, WrittenWaits: c.writtenWaits(), AppliedWaits: c.appliedWaits(),
	}
}

// steady reports whether this member does nothing but replicate.
func (c *Core) steady() bool {
	conf := c.configuration()
	if c.leader == "" || conf.Index > c.applied || conf.Joint() || c.installing.From != "" ||
		len(c.waiting.proposals) > 0 || c.room.full() || c.needsReplay() || c.arriving() {
		return false
	}
	l := c.leading
	if l == nil {
		return true
	}
	for _, p := range l.peers {
		if p.State != replicator.Replicate {
			return false
		}
	}
	return l.forwarded.Idle() && c.box.OwnTermCommitted() && !c.busyLeading()
}

// writtenWaits reports whether the call of [Core.Written] can be postponed on a leader. It can if the leader's own
// write commits nothing until a follower replies, because that reply will wake the leader anyway.
func (c *Core) writtenWaits() bool {
	commit := c.box.Commit()
	if c.leading == nil || len(c.configuration().Voters) < 2 || len(c.heldMessages) > 0 ||
		c.tail.Durable() < commit || commit == c.tail.Last().Index {
		return false
	}
	for _, p := range c.leading.peers {
		if p.Match > commit {
			return false
		}
	}
	return true
}

// appliedWaits reports whether the call of [Core.Applied] can be postponed. It can't if the leader has yet to announce
// the commit index, if this follower is about to stop its timers because the group is idle, or if the entries use too
// much memory.
func (c *Core) appliedWaits() bool {
	if l := c.leading; l != nil && l.announce.commit != 0 {
		return false
	}
	return !c.support.agreed && c.applyingBytes <= maxWaitingBytes
}

// The functions below prefetch and free a member's memory.

// Footprint adds the core's most frequently used memory to l, for prefetching into the CPU cache.
func (c *Core) Footprint(l *prefetch.List) {
	conf := c.configuration()
	prefetch.Add(l, c)
	prefetch.Add(l, c.tail)
	prefetch.Add(l, conf)
	prefetch.AddSlice(l, conf.Voters)
	prefetch.AddSlice(l, conf.Incarnations)
	prefetch.AddSlice(l, c.revisions)
	prefetch.AddSlice(l, c.writes)
	if c.o.Links != nil {
		c.o.Links.Footprint(l)
	}
	if c.leading == nil {
		prefetch.Add(l, c.rand)
		prefetch.AddSlice(l, c.heldMessages)
		c.addresses.Footprint(l)
		return
	}
	prefetch.Add(l, c.leading)
	prefetch.AddSlice(l, c.leading.peers)
	for _, p := range c.leading.peers {
		prefetch.Add(l, p)
		prefetch.Add(l, p.seen)
	}
}

// entryOverhead is roughly how many bytes a cached entry uses in addition to its encoded form.
const entryOverhead = 128

// EvictUnneeded evicts the cached entries that the state machine has been given and all responsive followers have. It
// returns the memory used by the remaining entries, and by the entries that wait for the state machine.
func (c *Core) EvictUnneeded() (bytes int) {
	to := c.dispatched
	for _, p := range c.peers() {
		if c.responsive(p) {
			to = min(to, p.Match)
		}
	}
	c.tail.Evict(to)
	cached := int(c.tail.Last().Index + 1 - c.tail.FirstInMemory())
	return c.tail.CachedBytes() + entryOverhead*cached + c.applyingBytes
}

// EvictCommitted removes the entries that are both committed and durable from the cache. They are read from the disk
// again when they are needed.
func (c *Core) EvictCommitted() { c.tail.Evict(c.box.Commit()) }

// SetMaxApplyBytes changes Options.MaxApplyBytes. A higher one takes effect with the next Take.
func (c *Core) SetMaxApplyBytes(n int) { c.o.MaxApplyBytes = n }

// Shrink frees the entry cache and unused slice capacity. It may be called at any time. A lagging follower is then
// served from the disk.
func (c *Core) Shrink() {
	c.tail.Evict(c.dispatched)
	trim(&c.heldMessages)
	trim(&c.writes)
	trim(&c.applying)
	trim(&c.waiting.proposals)
	c.forwards.Shrink()
	trim(&c.reads.waiting)
	trim(&c.reads.inRound)
	for _, q := range []*readRequests{&c.reads.byQuorum, &c.reads.byLease} {
		trim(&q.ids)
		trim(&q.sent)
	}
	c.out.shrink()
	if l := c.leading; l != nil {
		trim(&l.pending)
		for _, p := range l.peers {
			p.Shrink()
		}
		l.forwarded.Shrink()
	}
}

func (o *Output) shrink() {
	trim(&o.Messages)
	trim(&o.Fetches)
	trim(&o.Placed)
	trim(&o.Reads)
	trim(&o.Changes)
	trim(&o.Transfers)
}

// trim moves a list to an array of its own size. An empty one becomes nil.
func trim[T any](list *[]T) { *list = slices.Concat(*list) }
