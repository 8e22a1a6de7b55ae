package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func (c *cluster) setElectionTimeout(d time.Duration) {
	for _, m := range c.members {
		m.SetTimeouts(c.now, Timeouts{Election: d, Heartbeat: testHeartbeat})
	}
	c.pass(3 * testHeartbeat)
}

// Whatever the leader does meanwhile, the disk covers every promise, and forgets the long ones.
func TestStoredLeaseFallsOnceTheLongPromisesHaveEnded(t *testing.T) {
	const long = 20 * testElection
	for name, then := range map[string]func(*cluster, *member){
		"it asks for shorter ones": func(*cluster, *member) {},
		"it asks for none":         func(_ *cluster, a *member) { a.o.LeaseReads = false },
		"it hands over":            func(c *cluster, a *member) { a.Transfer(c.now, 1, "b") },
		"it is cut off": func(c *cluster, _ *member) {
			c.lose = func(*raft.Message) bool { return true }
		},
		"a voter restarts": func(c *cluster, _ *member) { c.member("b").restart() },
	} {
		t.Run(name, func(t *testing.T) {
			c, a := leased(t)
			c.setElectionTimeout(long)
			require.Equal(t, long, c.member("b").hard.Lease)
			c.setElectionTimeout(testElection)
			then(c, a)
			for range (long + testElection) / testHeartbeat {
				c.pass(testHeartbeat)
				for _, m := range c.members {
					require.GreaterOrEqual(t, c.now+m.hard.Lease, m.promised.until, m.id)
				}
			}
			for _, m := range c.members {
				require.LessOrEqual(t, m.hard.Lease, testElection, m.id)
			}
		})
	}
}

// A write for each heartbeat would keep the promise from ever counting.
func TestStoredLeaseStaysWhileTheLeaderAsksForIt(t *testing.T) {
	c, a := leased(t)
	a.SetTimeouts(c.now, Timeouts{Election: testElection + 1, Heartbeat: testHeartbeat})
	c.pass(3 * testHeartbeat)
	b := c.member("b")
	writes := b.tail.Seq()
	c.pass(10 * testElection)
	require.Equal(t, writes, b.tail.Seq())
}
