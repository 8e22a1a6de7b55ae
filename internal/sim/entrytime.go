package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// groupTime names invariant I51: a leader whose clock is ahead of all others can't push entry timestamps into the
// future. Timestamps must also keep advancing, even after clocks were set back.
const groupTime = "I51 time is the group's, and moves on"

// ceiling computes an upper bound on a clock's current time. It extrapolates the clock's earlier readings at the
// fastest simulated clock rate.
type ceiling struct{ atStart time.Time }

// fastest converts a true duration to the duration that the fastest simulated clock measures, which is 10% longer.
func fastest(now time.Duration) time.Duration { return now + now/10 }

func (c *ceiling) raise(now time.Duration, shown time.Time) {
	if t := shown.Add(-fastest(now)); t.After(c.atStart) {
		c.atStart = t
	}
}

func (c *ceiling) covers(now time.Duration, t time.Time) bool {
	return !t.After(c.atStart.Add(fastest(now)))
}

// checkEntryTimes checks that a leader with a fast clock does not give entries future timestamps. Each timestamp must
// be plausible by another machine's clock, or by the time elapsed since an earlier entry. A sole voter is exempt.
func (m *member) checkEntryTimes(entries []raft.Entry) {
	c := m.c
	for i := range entries {
		e := &entries[i]
		// Tolerate a clock skew of one second plus the leader's election timeout, which may have been raised at run
		// time.
		t := e.Time.Add(-time.Second - max(c.swarm.Election, m.LongestTimeout))
		// Exempt a leader that is the only voter, because it has no other clock to check its own against. The exemption
		// includes the configuration entry that adds more voters.
		conf := &m.Status.Configuration
		alone := len(conf.Voters) < 2 || (e.Index <= conf.Index && len(conf.Outgoing) == 1)
		confirmed := m.Status.Role != core.Leader || alone || c.entryTimes.covers(c.now, t)
		for _, other := range c.members {
			confirmed = confirmed || (other != m && other.shown.covers(c.now, t))
		}
		c.check(confirmed, groupTime, "m%d gives entry %d a time that only its own clock shows: %v",
			m.Index, e.Index, e.Time)
		c.entryTimes.raise(c.now, e.Time)
	}
}

// checkTimeMoves checks that entry timestamps still advance after all faults have ended.
func (c *Cluster) checkTimeMoves() {
	if c.swarm.Limits.Foreign {
		// Entries have no timestamps in a group with members of another Raft library.
		return
	}
	write := func() time.Time {
		var l *member
		c.retryUntilAcked("a write is acknowledged", c.now+c.convergenceBound(), func() *op {
			l = c.leader()
			if l != nil {
				return c.writeOne(l)
			}
			return nil
		})
		seen := l.snapshots.Applier.Time()
		c.await("all members agree and nothing is pending", c.allAgree, c.now+c.convergenceBound())
		return seen
	}
	before, pause := write(), c.swarm.Heartbeat
	c.runUntil(c.now + pause)
	passed := write().Sub(before)
	c.check(passed >= pause*3/4, groupTime, "in more than %v it advances by %v", pause, passed)
}
