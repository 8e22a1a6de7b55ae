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

// The fast paths save messages, turns and memory. The protocol is correct without them, only
// slower, and they change no decision of the paper: to the rest of the core they look like messages
// and inputs that come earlier or later.

// Announcing the commit index. Followers learn it from the next entries. If none come, it is
// announced in a message of its own:
//
//   - To an idle follower once the leader has applied the entries. By then the callers that waited
//     for them may have proposed more, which makes the message needless.
//   - To every follower after announceAfter, also if its acknowledgement is still on its way: for a
//     member that is far from the majority, that would be a second round trip.
//   - In a Host, to every follower at once if writes come one by one. Waiting would cost a timer
//     and two turns, for entries that don't come.

// announceAfter is how long a new commit index may wait for entries that carry it.
const announceAfter = time.Millisecond

// sparseAfter is the pause between two commits from which on writes count as coming one by one.
const sparseAfter = 20 * announceAfter

// announcement is a commit index that all followers are to know at a time; zero: none.
type announcement struct {
	commit raft.Index
	at     time.Duration
}

// planAnnouncement is called when the commit index has risen.
func (c *Core) planAnnouncement() {
	if l := c.leading; l.announce.commit == 0 {
		l.announce = announcement{c.box.Commit(), l.committedAt + announceAfter}
	}
}

// announceCommit tells followers the commit index, unless entries have done so.
func (c *Core) announceCommit() {
	l, commit := c.leading, c.box.Commit()
	if l.announce.commit != 0 && l.rest.pause >= sparseAfter && commit == c.tail.Last().Index &&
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
		// In revision 0, as in other libraries, the index is never beyond what was acknowledged.
		if !ok && overdue != 0 && c.understands(p.ID, envelope.Revision1) {
			i, ok = p.AnnounceOverdue(overdue, commit)
		}
		if ok && i > p.toldAhead {
			c.send(p.ID, &message.Heartbeat{Commit: i})
		}
	}
}

// announceAtOnce tells the commit index to the followers that were sent its entry, and only once: a
// member of a Host remembers an index that overtakes the entries.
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

// Reads that ask a bare quorum. On a fast network, sending and receiving is most of what a read
// costs. So a round for reads goes only to the quorum that confirmed the last one, if that was
// quick. The other voters get it when the quorum is late. To the rest of the protocol that looks
// like a delayed or lost heartbeat.

const (
	quickRound = 500 * time.Microsecond
	skipFor    = 2 * quickRound // what one read loses when a member of that quorum fails
)

// bareQuorum lists the voters that a round for reads leaves out, because the last one did not need
// them.
type bareQuorum struct {
	needless []raft.PeerID // the last quorum was complete without these; none if it was not quick
	skipped  []raft.PeerID // these were left out of the oldest round in flight
}

// noteQuorum is called when the answers to a round have just confirmed reads.
func (c *Core) noteQuorum(round uint64) {
	t := &c.reads.bareQuorum
	t.needless, t.skipped = t.needless[:0], t.skipped[:0]
	for _, p := range c.leading.peers {
		if p.AnsweredRound < round && c.now-time.Duration(round) < quickRound {
			t.needless = append(t.needless, p.ID)
		}
	}
}

// skipVoter decides whether the round that is being sent leaves a voter out. One that waits for a
// read needs the commit index in it.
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

// Work that the owner can skip.

// Shortcuts says which work the owner can save. The zero value saves none, and is always right.
// Only a steady member says more: that is the state in which a group spends nearly all its life.
//
// News that can wait must still be given to the core first in its next turn, whatever causes that.
type Shortcuts struct {
	Drained      bool // another Take would find nothing, unless the next deadline has come
	WrittenWaits bool // [Core.Written] would cause no output, and bring no deadline forward
	AppliedWaits bool // [Core.Applied] would cause no output, and bring no deadline forward
}

// maxWaitingBytes is how much may have been applied without the core's knowledge. Until it knows,
// those entries count against the memory that the members of a Host share.
const maxWaitingBytes = 4 << 10

// TakeWithShortcuts is [Core.Take]. It also returns shortcuts, which hold until the next input.
func (c *Core) TakeWithShortcuts(o *Output) (found bool, shortcuts Shortcuts) {
	wasSteady := c.steady() // what ends during a Take, such as a transfer, may have held up more
	found = c.Take(o)
	// A round may begin late in a Take, after the review that it calls for had its chance.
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

// writtenWaits reports whether a leader's own write commits nothing before a follower has replied.
// That reply brings a turn.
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

// appliedWaits reports whether nothing waits for the state machine: no announcement of the commit
// index, and no follower that is about to sleep.
func (c *Core) appliedWaits() bool {
	if l := c.leading; l != nil && l.announce.commit != 0 {
		return false
	}
	return !c.support.agreed && c.applyingBytes <= maxWaitingBytes
}

// Memory.

// Footprint lists the memory that nearly every turn uses.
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

// entryOverhead is what an entry in the cache takes beside its frame, roughly.
const entryOverhead = 128

// EvictUnneeded removes the entries from the cache that the state machine has been given, and that
// all responsive followers have. It returns the memory that the others take, and those that
// wait for the state machine.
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

// EvictCommitted removes all committed entries from the cache, as far as they are durable. They are
// read again when they are needed.
func (c *Core) EvictCommitted() { c.tail.Evict(c.box.Commit()) }

// SetMaxApplyBytes changes Options.MaxApplyBytes. A higher one takes effect with the next Take.
func (c *Core) SetMaxApplyBytes(n int) { c.o.MaxApplyBytes = n }

// Shrink frees what a busy member keeps for speed: the cache of entries, and the spare room of its
// lists. It may be called at any time. A follower that lags is then served from the disk.
func (c *Core) Shrink() {
	c.tail.Evict(c.dispatched)
	trim(&c.heldMessages)
	trim(&c.writes)
	trim(&c.applying)
	trim(&c.waiting.proposals)
	c.forwards.Shrink()
	trim(&c.reads.waiting)
	trim(&c.reads.inRound)
	for _, q := range []*questions{&c.reads.byQuorum, &c.reads.byLease} {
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
