package core

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// A member whose state has diverged may have to lead (standin.go). Its log is sound, so it sends
// entries. But it offers no snapshot: the receiver would get the wrong state, and the two would
// outvote the member that is right. A peer that needs one waits for another leader. There is a
// voter that could be that leader, because a majority has stored what any snapshot covers, and only
// a minority can be named as diverged.
//
// The snapshots that it took while it was named stay suspect when the finding ends, so it takes
// another. The finding is in the configuration, so all of this holds after a restart.

// noSnapshot is an index that no snapshot covers.
const noSnapshot = raft.Index(math.MaxUint64)

// divergenceCache remembers the result of divergenceEnd for one configuration of one leadership.
type divergenceCache struct {
	term               raft.Term
	configuration, end raft.Index
}

// diverged reports whether a configuration names this member as diverged.
func (c *Core) diverged(conf *raft.Configuration) bool {
	return slices.Contains(conf.Verification.Diverged, c.o.ID)
}

// divergenceEnd returns the configuration that has ended the last finding about this leader's
// state; 0: the log has no such finding.
func (c *Core) divergenceEnd() raft.Index {
	conf, known := c.configuration(), &c.divergence
	if known.term != c.term() || known.configuration != conf.Index {
		*known = divergenceCache{term: c.term(), configuration: conf.Index}
		for later := noSnapshot; conf.Index > 0 && known.end == 0; {
			if c.diverged(conf) {
				known.end = later
			}
			later, conf = conf.Index, c.tail.ConfigurationAt(conf.Index-1)
		}
	}
	return known.end
}

// firstToOffer returns the entry that a snapshot must cover before this leader may offer it.
func (c *Core) firstToOffer() raft.Index { return max(c.leading.earlierLifeEnd, c.divergenceEnd()) }

// withdrawOffer ends an install that began before this leader was named.
func (c *Core) withdrawOffer(p *follower) {
	if p.State == replicator.Snapshot && p.Installing.Last.Index < c.divergenceEnd() {
		p.Retreat(p.Next)
	}
}

// withholdsSnapshot reports whether a peer needs a snapshot, and this leader has none to offer.
func (c *Core) withholdsSnapshot(p *follower) bool {
	return p.Next < c.firstToSend() && c.diverged(c.configuration())
}
