package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// A follower has many batches and questions in flight, and some of them or of their answers are
// lost. All are answered (I33), in order (I60), and no read is stale (I23).
func TestScenarioPipelinedRequests(t *testing.T) {
	w := calm(3)
	w.LinkDelay, w.Limits.Replication.BatchBytes = 5*time.Millisecond, 1<<10
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f, seen := c.but(l)[0], 0
		c.filter = func(_, _ int, data []byte) int {
			switch c.decoded(data).Body.(type) {
			case *message.Propose, *message.ProposeReply, *message.ReadIndex, *message.ReadIndexReply:
				seen++
				if seen%7 == 0 {
					return 0
				}
			}
			return 1
		}
		var ops []*op
		for range 200 {
			ops = append(ops, c.writeOne(f), c.writeOne(l), c.readIn(mode{}, nil, f, 0))
			c.elapse(3 * time.Millisecond)
		}
		c.filter = nil
		c.await("every call succeeds", func() bool {
			return !slices.ContainsFunc(ops, func(o *op) bool { return o.Fate != checkers.Acked })
		}, c.now+5*c.swarm.Election)
	})
}

// A leader and its follower are frozen while the others elect a successor. When they wake up, the
// follower's question may be the first thing that the leader sees (I23).
func TestScenarioFollowerAsksForAnExpiredLease(t *testing.T) {
	playIn(t, leased(5, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(2 * c.swarm.Election)
		f := c.but(l)[0]
		rest := c.but(l, f)
		mend := c.cut([]int{rest[0].Index, rest[1].Index, rest[2].Index}, []int{l.Index, f.Index})
		l.pause(time.Minute)
		f.pause(time.Minute)
		write := c.writeOne(c.elect(rest...))
		c.await("the successor commits", func() bool { return write.Fate == checkers.Acked },
			c.now+c.swarm.Election)
		l.paused, f.paused = false, false // their timers are still held
		c.readIn(mode{lease: true}, nil, f, 0)
		c.elapse(c.swarm.Heartbeat)
		l.paused, f.paused = true, true
		l.resume()
		f.resume()
		mend()
	})
}

// The limit of messages is lowered below an entry that a follower still needs (I33).
func TestScenarioEntryAboveTheMessageLimit(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f := c.but(l)[0]
		f.crash(true, 3*c.swarm.Election)
		large := c.writeTo(l, commands{n: 1, bytes: 1000})
		c.elapse(c.swarm.Election)
		c.swarm.Limits.MaxEntryBytes = 900
		for _, m := range c.but(f) {
			m.crash(true, 0)
		}
		c.await("the follower installs a snapshot", func() bool {
			return f.Status.Snapshot.Last.Index >= large.At.Index
		}, c.now+20*c.swarm.Election)
	})
}

// On a fast network a read asks a bare quorum. If a member of that fails, the read asks the others,
// and does not wait for the next regular round (I33).
func TestScenarioReadsAskABareQuorum(t *testing.T) {
	for _, members := range []int{3, 5} {
		w := calm(members)
		w.LinkDelay = 20 * time.Microsecond
		playIn(t, w, func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			var asked []int
			deaf := -1
			c.filter = func(_, to int, data []byte) int {
				if _, ok := c.decoded(data).Body.(*message.Heartbeat); ok {
					asked = append(asked, to)
					if to == deaf {
						return 0
					}
				}
				return 1
			}
			const reads = 100
			for i := range reads {
				read := c.readIn(mode{}, nil, l, 0)
				c.await("a read is served", func() bool { return read.Fate == checkers.Acked },
					c.now+3*time.Millisecond)
				if i%20 == 10 {
					deaf = asked[len(asked)-1]
				}
			}
			c.check(len(asked) < reads*(members-1)*2/3, "I31 bounds", "%d reads take %d heartbeats",
				reads, len(asked))
		})
	}
}

// A copy of a forwarded batch arrives after its sender has restarted and forwarded another (I22).
func TestScenarioBatchFromBeforeARestart(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		f := c.but(l)[0]
		var first []byte
		c.filter = func(_, _ int, data []byte) int {
			if b, ok := c.decoded(data).Body.(*message.Propose); ok && len(b.Commands) > 0 && first == nil {
				first = slices.Clone(data)
			}
			return 1
		}
		for range 2 {
			f.crash(true, 0)
			c.elapse(c.swarm.Election)
			write := c.writeOne(f)
			c.await("it commits", func() bool { return write.Fate == checkers.Acked },
				c.now+c.swarm.Election)
		}
		c.links[f.Index*len(c.members)+l.Index].deliver(first)
		c.elapse(c.swarm.Election)
	})
}
