package core

import "github.com/jraft-go/jraft/replicator"

// This file grades a follower's silence. Each predicate has a longer limit than the one before it. Until a follower has replied,
// its silence counts from the time at which the leader began to replicate to it.

// repliedPromptly reports whether a follower's last reply is so recent that it has missed hardly any heartbeat.
func (c *Core) repliedPromptly(p *follower) bool { return c.now-p.lastReply < c.times.responsive }

// repliedLately reports whether a follower has replied within an election timeout.
func (c *Core) repliedLately(p *follower) bool { return c.now-p.lastReply < c.o.ElectionTimeout }

// longSilent reports whether a peer has not replied for so long that it counts as down.
func (c *Core) longSilent(p *follower) bool {
	return c.now-p.lastReply >= SilentAfter*c.o.ElectionTimeout
}

// isDown reports whether a peer is long silent, or its process has gone since its last reply.
func (c *Core) isDown(p *follower) bool {
	return c.longSilent(p) || p.support.absent || (p.brokenAt != 0 && p.brokenAt >= p.lastReply)
}

// responsive reports whether a peer has replied recently, and is in the Replicate state.
func (c *Core) responsive(p *follower) bool {
	return p.hasReplied && c.repliedPromptly(p) && p.State() == replicator.Replicate
}
