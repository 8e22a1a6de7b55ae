package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
)

// A leader does not know whether the caller of a queued command still waits, so after a burst it could work for minutes
// in vain. It therefore refuses a command that has waited an election timeout for its trial, if the proposer has asked
// for that with [Proposal].Retries. A caller that still waits proposes the command again. All other commands keep their
// places, and their order.
//
// See docs/internals/decisions/0035-overload.md.

// queueClock measures how long commands have waited for their trials. It stands still while the first command of the
// queue can't expire. Otherwise a steady backlog of such commands would keep all others from ever reaching the front.
type queueClock struct {
	elapsed time.Duration
	// readAt is the member's time when elapsed was last updated.
	readAt time.Duration
	// sweptAt is the value of elapsed when the queue was last searched for expired commands.
	sweptAt time.Duration
}

// readClock advances the queue's clock to the given time of the member, and returns its value.
func (t *trials) readClock(now time.Duration) time.Duration {
	if len(t.queue) > 0 && t.queue[0].expires {
		t.clock.elapsed += now - t.clock.readAt
	}
	t.clock.readAt = now
	return t.clock.elapsed
}

// tickTrials lets the chunks of a backup proceed that were queued behind expired commands.
func (c *Core) tickTrials() {
	if c.leading != nil {
		c.leading.trials.expiredSinceTick = false
	}
}

// expireUntried refuses the queued commands that have waited too long, except those of the running trial.
//
// Between two trials it spares quick commands, up to a heartbeat interval of running time. They add little to the
// backlog, and would otherwise return to the end of the queue again and again, behind new slow commands.
func (c *Core) expireUntried() {
	if c.leading == nil {
		return
	}
	t := &c.leading.trials
	now := t.readClock(c.now)
	expired := func(u *untried) bool { return u.expires && now-u.queuedAt >= c.o.ElectionTimeout }
	// The queue may be long, so search it only now and then. But never let a trial begin with an expired command: each
	// trial may take the whole queue, and the next one may follow at once.
	nextExpired := !t.running && len(t.queue) > 0 && expired(&t.queue[0])
	if !nextExpired && now-t.clock.sweptAt < c.o.HeartbeatInterval {
		return
	}
	t.clock.sweptAt = now
	kept, spare := t.queue[:t.commands], c.o.HeartbeatInterval
	for _, u := range t.queue[t.commands:] {
		// During a trial, a command that seems quick may be another call of the one that hangs.
		if expired(&u) && !t.running && c.o.CommandCost != nil {
			if cost := c.o.CommandCost(u.Command); cost <= min(spare, c.o.HeartbeatInterval/slowTrialDivisor) {
				u.queuedAt, spare = now, spare-cost
			}
		}
		if expired(&u) {
			c.settle(nil, &u, nil, message.ErrOverloaded)
		} else {
			kept = append(kept, u)
		}
	}
	if len(kept) < len(t.queue) {
		clear(t.queue[len(kept):])
		t.queue, t.expiredSinceTick = kept, true
		c.takeWaiting()
	}
}
