package core

import (
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Covered returns the last index of the newest snapshot.
func (c *Core) Covered() raft.Index { return c.snapshot.Last.Index }

// Shed drops the trailing entries once, and those kept for older snapshots, because a shared log
// needs the space. Entries stay only for followers that are catching up right now.
func (c *Core) Shed(now time.Duration) {
	c.advance(now)
	to := min(c.Covered(), c.tail.Durable(), c.applied)
	for _, p := range c.peers() {
		if p.State != replicator.Snapshot && now-p.LastReply < c.o.ElectionTimeout {
			to = min(to, p.Match)
		}
	}
	if to = c.keepForInstalls(to, to); to >= c.tail.First() {
		c.tail.Compact(to)
	}
}
