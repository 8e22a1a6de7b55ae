package core

import "slices"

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
