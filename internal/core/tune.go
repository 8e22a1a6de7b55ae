package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
)

// Timeouts are the fields of [Options] that [Core.SetTimeouts] changes.
type Timeouts struct{ Election, Heartbeat, Suspicion time.Duration }

// Timeouts returns those in force.
func (c *Core) Timeouts() Timeouts {
	return Timeouts{c.o.ElectionTimeout, c.o.HeartbeatInterval, c.o.SuspicionTimeout}
}

// SetTimeouts changes the timeouts of a running member. What it has promised a leader stands, and
// so do the deadlines of transfers and changes in progress.
func (c *Core) SetTimeouts(now time.Duration, t Timeouts) {
	c.advance(now)
	invariant.Check(0 < t.Heartbeat && t.Heartbeat < t.Election,
		"heartbeats come within the election timeout", uint64(t.Heartbeat), uint64(t.Election))
	if t == c.Timeouts() {
		return
	}
	if l := c.leading; l != nil {
		c.changeLease(t.Election)
		l.heartbeatAt = now // followers must learn the new pace before they miss the old one
		if t.Election < c.o.ElectionTimeout {
			l.checkAt = now + t.Election // the last round may be older than that
		}
	}
	c.o.ElectionTimeout, c.o.HeartbeatInterval = t.Election, t.Heartbeat
	c.o.SuspicionTimeout = t.Suspicion
	c.wall.Retime(t.Election)
	c.times = newTimes(&c.o)
	c.detector.retime(now, &c.o, &c.times, c.drawTimeout())
	if c.candidacy.reason == noLeader {
		c.askWithin(c.drawTimeout())
	}
}

// Retention is the fields of [Options] that [Core.SetRetention] changes.
type Retention struct {
	TrailingEntries             int
	TrailingBytes, CatchUpBytes int64
	CatchUpScales               bool
}

// SetRetention changes how much of the log is kept behind a snapshot, and removes the rest.
func (c *Core) SetRetention(now time.Duration, r Retention) {
	c.advance(now)
	c.o.TrailingEntries, c.o.TrailingBytes = r.TrailingEntries, r.TrailingBytes
	c.o.CatchUpBytes, c.o.CatchUpScales = r.CatchUpBytes, r.CatchUpScales
	c.compact()
}
