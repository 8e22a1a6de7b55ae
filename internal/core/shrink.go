package core

import "slices"

// Shrink frees what a busy member keeps for speed: the cache of entries, and the spare room of its
// lists. It may be called at any time. A follower that lags is then served from the disk.
func (c *Core) Shrink() {
	c.tail.Shrink(c.dispatched)
	trim(&c.promises)
	trim(&c.writes)
	trim(&c.applying)
	trim(&c.held.proposals)
	trim(&c.forwards.queue)
	trim(&c.forwards.sent)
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
		for _, t := range l.batches {
			trim(&t.waiting)
		}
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
