package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The inputs and the schedule of comparisons of the states. Package metadata compares.

// Digested reports the digest of this member's state, for a pending comparison that it has applied.
func (c *Core) Digested(now time.Duration, d message.Digest) {
	c.advance(now)
	c.metadata.Digested(now, d)
}

// VerifyAfter asks for a comparison of the states at a later index than i, which is committed. The
// result appears in the configuration.
func (c *Core) VerifyAfter(now time.Duration, i raft.Index) {
	c.advance(now)
	c.metadata.VerifyAfter(i)
}

// DeferComparisons keeps this member from asking for a comparison, or lets it again. It still takes
// part in those that others ask for.
func (c *Core) DeferComparisons(now time.Duration, waits bool) {
	c.advance(now)
	c.metadata.Defer(waits)
}

// Comparison reports whether this member would ask for a comparison now, and whether one runs.
func (c *Core) Comparison() (wanted, running bool) {
	conf := c.configuration()
	if c.leader == "" || conf.Life == 0 {
		return false, false
	}
	running = conf.Verification.Pending != 0
	due := c.role == Leader && !running && c.now >= c.scheduledComparison()
	return due || c.metadata.WantsComparison(conf), running
}

// Compared returns the index of the last comparison whose result is in the log.
func (c *Core) Compared() raft.Index { return c.configuration().Verification.Index }

// scheduledComparison returns when this leader's schedule calls for a comparison.
func (c *Core) scheduledComparison() time.Duration {
	if c.o.VerifyInterval <= 0 {
		return never
	}
	last := c.leading.review.LastComparison(&c.metadata)
	return last + min(c.o.VerifyInterval, never-last)
}

// verificationDue reports whether that time has come, and this member may ask.
func (c *Core) verificationDue() bool {
	return !c.metadata.Deferred() && c.now >= c.scheduledComparison()
}
