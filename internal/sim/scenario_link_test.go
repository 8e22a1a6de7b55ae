package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/replicator"
)

// slowLinks is a calm cluster whose links carry 100 KB/s and have queues of that size.
func slowLinks(queueBytes int) *swarm.Swarm {
	w := calm(3)
	w.LinkBytesPerSecond, w.LinkQueueBytes = 100_000, queueBytes
	w.Limits.Replication = replicator.Limits{
		WindowMessages: 64, WindowBytes: 256 << 10, BatchBytes: 16 << 10,
	}
	w.SegmentBytes = 64 << 10
	w.SendDelay = 0 // messages leave in their order, as the real transport's do
	return w
}

// A link that gets more than it can carry does not collapse under retransmissions. A minimum share
// of its capacity carries new entries, whether the queue is short, so that messages are lost, or so
// long that they are many times later than expected.
func TestScenarioSlowLink(t *testing.T) {
	slow.Test(t)
	for _, with := range []struct {
		queueBytes int
		share      float64 // of the link, at least
	}{{8 << 10, 0.4}, {32 << 10, 0.5}, {128 << 10, 0.6}, {1 << 20, 0.8}} {
		playIn(t, slowLinks(with.queueBytes), func(c *Cluster) {
			const size, span = 1000, 20 * time.Second
			l := c.elect()
			c.elapse(c.swarm.Election)
			c.but(l)[0].crash(true, never) // what is committed has come over one link
			before := l.Status.Committed
			for end := c.now + span; c.now < end; c.elapse(10 * time.Millisecond) {
				if l.Status.Last.Index < l.Status.Committed+500 {
					c.writeTo(l, commands{n: 10, bytes: size})
				}
			}
			carried := int(l.Status.Committed-before) * size
			share := c.swarm.OnLink(carried).Seconds() / span.Seconds()
			t.Logf("queue of %d bytes: %.2f of the link, %d overflows", with.queueBytes, share,
				c.report.Overflows)
			c.check(share >= with.share, "I33 convergence",
				"with a queue of %d bytes entries get %.2f of the link", with.queueBytes, share)
		})
	}
}

// What a partition has lost is sent again soon after it ends (I33). Late replies during the
// partition say nothing about the speed of the link, and no new write shows the follower its gap.
func TestScenarioResentAfterPartition(t *testing.T) {
	slow.Test(t)
	const beat, span = 100 * time.Millisecond, 2 * time.Second
	for _, deaf := range []time.Duration{0, beat, span / 2} { // the leader, before the follower
		w := calm(3)
		w.Election, w.Heartbeat, w.SendDelay = 10*beat, beat, 0
		w.Limits.ElectionTimeout, w.Limits.HeartbeatInterval = w.Election, w.Heartbeat
		w.Limits.Replication = replicator.Limits{}.WithDefaults()
		playIn(t, w, func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			f := c.but(l)[0]
			load := func(d time.Duration) {
				for end := c.now + d; c.now < end; c.elapse(span / 32) {
					c.writeTo(l, commands{n: 1, bytes: 100})
				}
			}
			load(span)
			hears := c.cut([]int{f.Index}, []int{l.Index})
			load(deaf)
			heard := c.cut([]int{l.Index}, []int{f.Index})
			load(span - deaf)
			hears()
			heard()
			last, healed := l.Status.Last.Index, c.now
			ok := c.runWhile(func() bool { return f.Durable.Last() < last }, c.now+100*beat)
			took := c.now - healed
			t.Logf("replies lost for %v, then everything for %v: caught up %v later",
				deaf, span-deaf, took)
			c.check(ok && took <= 5*beat, "I33 convergence",
				"the follower has caught up only %v after the partition", took)
		})
	}
}
