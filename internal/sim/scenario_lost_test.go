package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// A leader is cut off, and a second one commits a write with the third member. Then the third
// member loses its disk, or somebody puts back an older copy of it, and it hears the old leader
// again. It has forgotten the later term, so it follows. But it must not help to confirm a read
// that misses the write.
func TestScenarioLostDiskConfirmsNoRead(t *testing.T) {
	confirmsNoRead(t, func(c *Cluster, third *member, _ *olderCopy) {
		third.loseDisk(raft.Configuration{}, &episode{})
	})
}

func TestScenarioOlderCopyConfirmsNoRead(t *testing.T) {
	confirmsNoRead(t, (*Cluster).putBack)
}

func confirmsNoRead(t *testing.T, forget func(*Cluster, *member, *olderCopy)) {
	play(t, 3, func(c *Cluster) {
		old := c.elect()
		c.elapse(c.swarm.Election)
		copies := map[*member]*olderCopy{}
		for _, m := range c.but(old) {
			copies[m] = m.copyDisk()
		}
		c.writeOne(old)
		c.elapse(c.swarm.Election)
		c.readIn(mode{}, nil, old, 0)   // begins a round of heartbeats,
		c.elapse(8 * c.swarm.LinkDelay) // so no other one comes soon
		c.cut(c.others(old.Index), []int{old.Index})
		for _, m := range c.but(old) { // the others notice at once, the leader does not
			c.links[old.Index*len(c.members)+m.Index].disconnect()
		}
		c.elapse(8 * c.swarm.LinkDelay)
		c.cut([]int{old.Index}, c.others(old.Index))
		next := c.elect(c.but(old)...)
		w := c.writeOne(next)
		c.runWhile(func() bool { return w.Fate != checkers.Acked }, c.now+c.swarm.Election/4)
		third := c.but(old, next)[0]
		c.mend()
		c.cut([]int{next.Index}, c.others(next.Index))
		c.cut(c.others(next.Index), []int{next.Index})
		c.elapse(8 * c.swarm.LinkDelay) // nothing of the new leader is on its way
		forget(c, third, copies[third])
		c.runWhile(func() bool { return third.Status.Leader != old.ID }, c.now+c.swarm.Election/2)
		c.check(w.Fate == checkers.Acked && old.Status.Role == core.Leader &&
			third.Status.Leader == old.ID, "I35 not vacuous", "nobody follows the old leader")
		r := c.readIn(mode{}, nil, old, 0)
		c.elapse(2 * c.swarm.Election)
		c.check(r.Fate != checkers.Acked, "I23 read index", "a lost log has confirmed a read")
		c.mend()
	})
}

// Two of three voters found a group and acknowledge a write. One of them loses its disk, and the
// third starts for the first time. These two are a majority, and must not found another group:
// neither while the member that has the write refuses, nor while it restarts.
func TestScenarioGroupBootstrapsOnce(t *testing.T) {
	r := Run(Config{Swarm: calm(3), Script: func(c *Cluster) {
		c.firing = true
		late := c.members[2]
		c.cut([]int{late.Index}, c.others(late.Index))
		c.cut(c.others(late.Index), []int{late.Index})
		l := c.elect(c.but(late)...)
		w := c.writeOne(l)
		c.elapse(c.swarm.Election)
		c.check(w.Fate == checkers.Acked, "I35 not vacuous", "nothing was written")
		l.crash(true, c.swarm.Election)
		c.but(l, late)[0].loseDisk(c.firstConfiguration(), &episode{})
		c.mend()
		c.elapse(20 * c.swarm.Election)
		l.crash(true, 3*c.swarm.Election)
		c.elapse(20 * c.swarm.Election)
		for _, m := range c.but(l) {
			c.check(m.Status.Last.Index == 1, "I37 incarnations", "m%d founds another group", m.Index)
		}
	}})
	report(t, r.Failure)
}

// The first leader's entry reaches only the voter that has missed the election, and so has no vote.
func TestScenarioFirstEntryReachesOnlyAVoterWithoutAVote(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		late := c.members[2]
		c.filter = func(from, to int, _ []byte) int {
			if c.history.Elections > 0 == (from == late.Index || to == late.Index) {
				return 1
			}
			return 0
		}
		l := c.elect()
		l.disk.Halt() // its write never ends
		c.runWhile(func() bool { return !late.OnDisk().Founded() }, c.now+c.swarm.Election)
		l.disk.FS.Kill()
		l.crash(true, 0)
		c.elapse(c.swarm.Heartbeat)
		for _, m := range c.members {
			require.Equal(t, m == late, m.OnDisk().Founded())
		}
		require.Zero(t, late.OnDisk().Incarnation(late.ID))
	})
}
