package sim

import (
	"errors"
	"slices"
	"testing"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The other library reads a joint configuration as its new voters. If it takes over while only some
// members have that entry, the old and the new voters must not be able to elect a leader each.
func TestScenarioPortableGroup(t *testing.T) {
	w := roomy(3, 2)
	w.Portable = true
	playIn(t, w, func(c *Cluster) {
		c.filter = func(from, _ int, data []byte) int {
			msg := c.decoded(data)
			c.check(!carries(&msg, disjointMajorities), "I1 election safety",
				"m%d sends a configuration with which the other library could elect two leaders", from)
			return 1
		}
		a, spares := c.elect(), c.members[3:]
		c.elapse(c.swarm.Election)
		add, remove := edit(message.EditAdd, spares[0]), edit(message.EditRemove, a)
		for _, edits := range [][]message.Edit{
			slices.Concat(add, remove), edit(message.EditAdd, spares...),
			edit(message.EditRemove, c.but(a)[:2]...),
		} {
			r := c.change(a, edits)
			c.check(errors.Is(r.Err, raft.ErrBadConfiguration), "I19 answers tell the truth",
				"a change of two voters: %v", r.Err)
		}
		for _, edits := range [][]message.Edit{add, remove} {
			c.elect().crash(true, c.swarm.Election)
			c.elapse(5 * c.swarm.Election)
			l := c.elect()
			r := c.change(l, edits)
			c.check(r.Answered && r.Err == nil, "I33 convergence", "a change of one voter: %v", r.Err)
			c.check(l.Configuration().Life == message.PortableLife, "I35 not vacuous",
				"the group is no longer portable")
		}
	})
}

// disjointMajorities reports whether there are enough voters for a majority of the old ones and a
// separate majority of the new ones.
func disjointMajorities(k *raft.Configuration) bool {
	all := map[raft.PeerID]bool{}
	for _, p := range slices.Concat(k.Voters, k.Outgoing) {
		all[p.ID] = true
	}
	return k.Joint() && len(k.Voters)/2+1+len(k.Outgoing)/2+1 <= len(all)
}

// The stores of the other library can't rewind, so the log skips with a joint configuration. That must survive its leader's crash.
func TestScenarioPortableGroupSkips(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		w := roomy(3, 0)
		w.Portable = true
		playIn(t, w, func(c *Cluster) {
			c.forbidGaps(c.members...)
			leader, r := c.farBackup()
			c.holdSkip(leader, r)
			leader.snapshots.Release()
			if !crashes {
				c.awaitRestored(r)
				return
			}
			c.await("the leader has skipped", func() bool { return c.report.Snapshots.Skips > 0 }, c.now+c.swarm.Election)
			leader.crash(true, 5*c.swarm.Election)
			c.await("the skip has ended", func() bool {
				return slices.ContainsFunc(c.members, func(m *member) bool {
					return m.Status.Role == core.Leader && !m.Status.Configuration.Joint()
				})
			}, c.now+30*c.swarm.Election)
		})
	}
}
