package core

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file lets the caller limit the memory of a member, as a Host must for its many groups. Entries that leave the cache are read
// from the disk again (fetching.go), so no decision of the paper changes.

// entryOverhead is roughly how many bytes a cached entry uses in addition to its encoded form.
const entryOverhead = 128

// EvictUnneeded drops cached entries once the state machine and all responsive followers have received them, except those
// from the index keep on. It returns the memory used by the durable entries that are still cached, and by those that wait to
// be applied.
func (c *Core) EvictUnneeded(keep raft.Index) (cached, applying int) {
	to := min(c.log.Dispatched(), keep-1)
	for _, p := range c.peers() {
		if c.responsive(p) {
			to = min(to, p.Match())
		}
	}
	c.log.Evict(to)
	if first := c.log.FirstInMemory(); first <= c.log.Durable() {
		cached = max(c.log.CachedBytes()-int(c.room.unwritten), 0) + entryOverhead*int(c.log.Durable()+1-first)
	}
	// A gap or a snapshot covers many indexes without as many entries.
	entries := min(c.log.Dispatched()-c.log.Applied(), raft.Index(c.log.ApplyingBytes()/raft.MinFrame))
	return cached, c.log.ApplyingBytes() + entryOverhead*int(entries)
}

// EvictDurable removes the durable entries from the cache. They are read from the disk again when they are needed. It spares
// uncommitted entries as far as the whole cache fits into the given memory, because those are needed soon.
func (c *Core) EvictDurable(spared int) {
	to := c.log.Commit()
	entries := c.log.Cached(to+1, c.log.Last().Index)
	for i := len(entries) - 1; i >= 0; i-- {
		spared -= entries[i].FrameBytes() + entryOverhead
		if spared < 0 {
			to = entries[i].Index
			break
		}
	}
	c.log.Evict(to)
}

// SettledEntries returns the cached entries that are both committed and durable. They are shared, and never change.
func (c *Core) SettledEntries() []raft.Entry {
	first, last := c.Settled()
	return c.log.Cached(first, last)
}

// FirstInMemory returns the index of the oldest cached entry, or of the next entry if the cache is empty.
func (c *Core) FirstInMemory() raft.Index { return c.log.FirstInMemory() }

// SetMaxApplyBytes changes Options.MaxApplyBytes. An increase takes effect with the next Take.
func (c *Core) SetMaxApplyBytes(n int) { c.o.MaxApplyBytes = n }

// Shrink frees the entry cache and unused slice capacity. It may be called at any time. A lagging follower is then
// served from the disk.
func (c *Core) Shrink() {
	c.log.Shrink()
	trim(&c.heldMessages)
	trim(&c.writes)
	trim(&c.waiting.proposals)
	c.forwards.Shrink()
	c.reads.Shrink()
	c.readRequests.Shrink()
	c.out.shrink()
	if l := c.leading; l != nil {
		trim(&l.pending)
		trim(&l.trials.queue)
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

// trim reallocates a slice to free its unused capacity. An empty slice becomes nil.
func trim[T any](list *[]T) { *list = slices.Concat(*list) }
