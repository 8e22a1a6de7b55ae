package sim

import (
	"fmt"
	"testing"

	"github.com/jraft-go/jraft/internal/message"
)

// A group grows from three voters to five, and one of them catches up by a snapshot. It restarts
// with the longest log, and with a snapshot of the three only: the manifest of the newer one is
// damaged. With one other voter it must not lead, and with two it must stand in.
func TestScenarioDamagedManifestInAGrownGroup(t *testing.T) {
	w := roomy(3, 2)
	w.Limits.TrailingEntries = 0
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		damaged, rest := c.but(l)[0], c.but(l)[1:]
		writeAndSave := func(m *member) {
			c.writeTo(l, commands{n: 8, bytes: 100})
			c.elapse(c.swarm.Election / 2)
			m.snapshots.Request()
			c.elapse(c.swarm.Election / 2)
		}
		writeAndSave(damaged)
		damaged.crash(true, never)
		c.mustChange(l, edit(message.EditAdd, c.members[3:]...))
		writeAndSave(l)
		writeAndSave(l)
		damaged.restartAfter(0)
		c.elapse(3 * c.swarm.Election)
		c.cut([]int{l.Index}, []int{rest[0].Index, rest[1].Index, rest[2].Index})
		c.writeOne(l)
		c.elapse(c.swarm.Election / 10)
		last := damaged.Status.Snapshot.Last
		for _, m := range c.but(rest[0]) {
			m.crash(true, never)
		}
		manifest := fmt.Sprintf("snap/snap-%020d-%010d/manifest", last.Index, last.Term)
		damaged.snapshots.Flip(manifest, 30, 3)
		c.mend()
		c.filter = func(_, _ int, data []byte) int { // at first nobody tells it the voters
			if _, members := c.decoded(data).Body.(*message.Members); members {
				return 0
			}
			return 1
		}
		damaged.restartAfter(0)
		c.elapse(15 * c.swarm.Election)
		c.check(len(damaged.Status.Configuration.Voters) == 3, "I35 not vacuous",
			"m%d has the configuration %v", damaged.Index, &damaged.Status.Configuration)
		c.filter = nil
		c.elapse(15 * c.swarm.Election)
		c.check(c.leader() == nil, "I16 quorums overlap", "two of five have a leader")
		c.check(!damaged.Status.ConfigurationLost, "I33 convergence",
			"m%d has not learned the voters from the candidate", damaged.Index)

		rest[1].restartAfter(0)
		c.elect(rest[0], rest[1])
	})
}
