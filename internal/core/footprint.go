package core

import "github.com/jraft-go/jraft/internal/prefetch"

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
