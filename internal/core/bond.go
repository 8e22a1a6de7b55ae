package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// leaderSupport is a follower's side of its bond with the leader, see links.go.
type leaderSupport struct {
	run     uint32 // of the leader's Host; 0: there is no bond
	round   uint64 // the newest one heard
	recheck bool   // since then, that Host has seemed to lack the bond

	agreed   bool       // to sleep, in that round
	last     raft.Index // of the log at that time
	promptAt time.Duration

	// The events of the leader's stream that were handled, or came before this member followed it.
	watching          bool
	brokenAt, resetAt time.Duration
}

// answerSupport makes or confirms the bond that a heartbeat offers, and returns the answer.
func (c *Core) answerSupport(h *message.Heartbeat) message.Support {
	if c.o.Links == nil {
		return message.Support{}
	}
	b := &c.support
	_, reaches := c.Address(c.leader) // else it could neither answer, nor ask for a heartbeat
	if h.Support.Run != 0 && h.Round >= b.round && reaches {
		b.run, b.round, b.recheck = h.Support.Run, h.Round, false
		c.updateLeaderLiveness(false)
		b.last, b.promptAt = c.tail.Last().Index, c.now
		// An old heartbeat may be about a directory that this member had before.
		known := h.Acked.Incarnation == c.incarnation() && h.Acked.Last.Index == b.last
		if b.agreed = h.Support.Sleep && known && c.detector.hostLive && c.idle(); !b.agreed {
			b.promptAt += c.o.ElectionTimeout // more heartbeats will come
		}
	}
	if b.run == 0 {
		return message.Support{}
	}
	return message.Support{Run: c.o.Links.Self().Run, Sleep: b.agreed, LeaderLive: c.detector.hostLive}
}

// updateLeaderLiveness stops the failure detector while the beat vouches for the leader, and starts
// it again when that ends.
func (c *Core) updateLeaderLiveness(recheck bool) {
	b, d, link := &c.support, &c.detector, c.o.Links.To(c.leader)
	c.hosted.cutOff = false
	if recheck && !b.recheck && b.run != 0 {
		b.recheck, b.promptAt = true, c.now
	}
	if d.hostLive && link.Run == b.run {
		d.heardAt = max(d.heardAt, min(link.HeardAt, c.now))
		c.keepRevision(c.leader)
	}
	switch {
	case link.Live(b.run) && !b.recheck:
		d.suspend(c.now + c.drawTimeout())
		if c.candidacy.reason == leaderSuspected {
			c.dropCandidacy()
		}
	case d.hostLive:
		d.resume(c.now + c.drawTimeout())
		if !link.Live(b.run) { // a doubt alone is usually about another group
			c.StreamBroken(c.now, c.leader)
		}
	}
}

// flushSupport handles the events of the leader's stream, after the messages that came before them.
// It also asks for a heartbeat if this member needs one.
func (c *Core) flushSupport() {
	b, link := &c.support, c.o.Links.To(c.leader)
	switch {
	case !b.watching || link.Up || c.detector.hostLive || c.detector.state != trusted:
	case link.BrokenAt != b.brokenAt:
		c.StreamBroken(c.now, c.leader)
	case link.ResetAt != b.resetAt:
		c.StreamReset(c.now, c.leader)
	}
	b.watching, b.brokenAt, b.resetAt = true, link.BrokenAt, link.ResetAt
	if b.agreed && b.last != c.tail.Last().Index {
		b.agreed, b.promptAt = false, c.now
	}
	if c.now >= c.promptDeadline() {
		b.promptAt = c.now + c.times.repeat + c.timerSlack()
		c.send(c.leader, &message.Hello{})
	}
}

// promptDeadline returns when a follower asks its leader, which may sleep, for a heartbeat. Until
// it has agreed to sleep it expects them: the leader may have taken an older answer for its last.
func (c *Core) promptDeadline() time.Duration {
	switch b := &c.support; {
	case b.run == 0:
	case b.recheck || c.needsRounds():
		return b.promptAt
	case !b.agreed:
		return b.promptAt + c.times.forgotten + c.timerSlack()
	}
	return never
}

// leaderGone reports whether the beat has given the leader up. Commands then wait for the next one:
// once they are sent, their outcome would be unknown.
func (c *Core) leaderGone() bool { return c.support.run != 0 && c.detector.state == suspected }
