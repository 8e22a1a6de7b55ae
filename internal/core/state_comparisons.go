package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file requests state comparisons, which check that all members' state machines have the same digest. Package metadata
// schedules them, and evaluates the digests.

// Digested receives the hash of the local state machine, for comparison with the other members' hashes.
func (c *Core) Digested(now time.Duration, d message.Digest) {
	c.advance(now)
	c.described.Digested(now, d)
}

// VerifyAfter requests a comparison of all members' state machines at some index above i. Index i must be committed.
// The result appears in Configuration.Verification.
func (c *Core) VerifyAfter(now time.Duration, i raft.Index) {
	c.advance(now)
	c.described.VerifyAfter(i)
}

// DeferComparisons sets whether this member postpones asking the group to compare state machine hashes. It still
// answers others' requests.
func (c *Core) DeferComparisons(now time.Duration, waits bool) {
	c.advance(now)
	c.described.Defer(waits)
}

// Comparison reports whether this member wants the group to compare state machine hashes now, and whether a comparison
// is running.
func (c *Core) Comparison() (wanted, running bool) { return c.metadata().Comparison() }

// Compared returns the index of the last state comparison whose result is in the log.
func (c *Core) Compared() raft.Index { return c.configuration().Verification.Index }

// A member whose state machine has diverged from the majority's may have to lead temporarily (interim_leader.go). It
// sends entries, because its log is correct. It sends no snapshots, which would spread the wrong state. The wrong
// copies could then outvote the correct state in the next comparison.
//
// A peer that needs a snapshot waits for another leader. One is always possible: a majority stores the committed
// entries, and only a minority can be marked as diverged.
//
// The configuration stores that mark, so it survives restarts and the member's removal. Once it is cleared, the member takes a new snapshot,
// because older ones may be wrong.

// firstToOffer returns the index that a snapshot must cover before this leader may send it. Older snapshots may contain
// diverged state, or predate a change of the group's bootstrap ID.
func (c *Core) firstToOffer() raft.Index {
	return max(c.leading.earlierLifeEnd, c.described.DivergenceEnd(&c.log))
}

// withholdsSnapshot reports whether a peer needs a snapshot that this leader must not send, because the leader's state
// machine has diverged from the majority's.
func (c *Core) withholdsSnapshot(p *follower) bool {
	return p.Next() < c.firstToSend() && c.described.IsDiverged(c.configuration())
}

// requestRecheck requests a comparison if this member has a new state, and did not pass the last comparison.
func (c *Core) requestRecheck() {
	c.described.RequestRecheck(c.configuration(), c.log.Applied(), c.wasCurrent && !c.log.NeedsReplay() && !c.o.Witness)
}
