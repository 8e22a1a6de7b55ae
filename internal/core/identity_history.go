package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// A member of revision 0 drops the life when it repeats a configuration, as the leader or in a
// snapshot. A later leader gives the group its former life back, or another one if its own log no
// longer has the former. Then longer logs have two lives, with configurations that have none in
// between.
//
// A member that replayed such a log would take the earlier life, and refuse its own group from then
// on. It can't make an exception: after a restart, nothing tells it from a member of another group.
// So a leader never passes on an earlier life. A peer that lacks the end of that life gets a
// snapshot from after it.
//
// That end is committed: a leader adopts a life only once the configuration without one is. A
// member starts with that knowledge, so it can take the snapshot even if it needs that very peer to
// commit.

// lifeAt is the life that the configuration at an index names; 0: none.
type lifeAt struct {
	index raft.Index
	life  uint64
}

// recallLives notes the lives of the stored configurations that the snapshot covers. The tail
// starts without them, but a follower may still be sent them.
func (c *Core) recallLives(stored []raft.Entry) {
	for _, e := range stored {
		if e.Index < c.tail.First() || e.Index > c.box.Commit() {
			continue
		}
		if k, err := raft.DecodeConfiguration(e.Index, e.Data); err == nil {
			c.coveredLives = append(c.coveredLives, lifeAt{e.Index, k.Life})
		}
	}
}

// lives yields the life of each configuration in the log, newest first, including those that the
// snapshot covers.
func (c *Core) lives(yield func(lifeAt) bool) {
	for k := c.configuration(); k.Index > 0; k = c.tail.ConfigurationAt(k.Index - 1) {
		if !yield(lifeAt{k.Index, k.Life}) {
			return
		}
	}
	for _, at := range slices.Backward(c.coveredLives) {
		if !yield(at) {
			return
		}
	}
}

// formerLife returns the newest life in the log; 0: none.
func (c *Core) formerLife() uint64 {
	for at := range c.lives {
		if at.life != 0 {
			return at.life
		}
	}
	return 0
}

// earlierLifeEnd returns the index of the configuration that ended the life before the newest one;
// 0: the log has no such life. A leader asks once, because it never adds a second life to its own
// log.
func (c *Core) earlierLifeEnd() (end raft.Index) {
	if c.revision() == envelope.Revision0 {
		return 0
	}
	newest := c.formerLife()
	for at := range c.lives {
		if at.life != 0 && at.life != newest {
			return end
		}
		end = at.index
	}
	return 0
}
