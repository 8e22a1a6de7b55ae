package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// groupTime is I51: a leader's clock alone can't move entry timestamps ahead, and timestamps keep advancing, whatever
// the clocks have shown before.
const groupTime = "I51 time is the group's, and moves on"

// ceiling is an upper bound of the time that a clock could show now, given all readings passed to raise.
type ceiling struct{ atStart time.Time }

// fastest returns how far the fastest simulated clock has advanced at a virtual time.
func fastest(now time.Duration) time.Duration { return now + now/10 }

func (c *ceiling) raise(now time.Duration, shown time.Time) {
	if t := shown.Add(-fastest(now)); t.After(c.atStart) {
		c.atStart = t
	}
}

func (c *ceiling) covers(now time.Duration, t time.Time) bool {
	return !t.After(c.atStart.Add(fastest(now)))
}

// checkEntryTimes checks the timestamps of the entries that a member writes as the leader of several voters. Another
// machine's clock, or an earlier entry, must have reached about the same time.
func (m *member) checkEntryTimes(entries []raft.Entry) {
	c := m.c
	for i := range entries {
		e := &entries[i]
		// Clocks this close count as equal. The leader uses its own election timeout, which may have been tuned.
		t := e.Time.Add(-time.Second - max(c.swarm.Election, m.LongestTimeout))
		conf := &m.Status.Configuration // a configuration does not yet apply to its own entry
		alone := len(conf.Voters) < 2 || e.Index <= conf.Index && len(conf.Outgoing) == 1
		confirmed := m.Status.Role != core.Leader || alone || c.entryTimes.covers(c.now, t)
		for _, other := range c.members {
			confirmed = confirmed || other.everReportedNothing || other != m && other.shown.covers(c.now, t)
		}
		c.check(confirmed, groupTime, "m%d gives entry %d a time that only its own clock shows: %v",
			m.Index, e.Index, e.Time)
		c.entryTimes.raise(c.now, e.Time)
	}
}

// checkTimeMoves checks that the timestamps of two writes to a healed group advance.
func (c *Cluster) checkTimeMoves() {
	if c.swarm.Limits.Foreign {
		return // entries have no timestamps in such a group
	}
	write := func() time.Time {
		var l *member
		c.retryUntilAcked("a write is acknowledged", c.now+c.convergenceBound(), func() *op {
			if l = c.leader(); l != nil {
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
