package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func priorities(priority int, list ...*member) []message.Edit {
	edits := edit(message.EditPriority, list...)
	for i := range edits[0].Peers {
		edits[0].Peers[i].Priority = priority
	}
	return edits
}

// onlyCandidate gives all but the leader the priority NeverLeader. A second change follows, because
// a restarted member does not know that the newest one is committed, and goes by both.
func (c *Cluster) onlyCandidate() (leader *member, others []*member) {
	l := c.elect()
	c.elapse(c.swarm.Election)
	c.change(l, priorities(raft.NeverLeader, c.but(l)...))
	c.change(l, priorities(1, l))
	c.elapse(c.swarm.Election)
	return l, c.but(l)
}

// One change lets a member lead, and takes that from all others. They commit it and crash before
// that member has it, so it does not campaign. One of them has to stand in (I33).
func TestScenarioOnlyElectableVoterMissesItsPromotion(t *testing.T) {
	for name, lets := range map[string]func(c *Cluster, l, heir *member) []message.Edit{
		"it was a learner": func(c *Cluster, l, heir *member) []message.Edit {
			c.change(l, edit(message.EditDemote, heir))
			return edit(message.EditPromote, heir)
		},
		"it was no member": func(c *Cluster, l, heir *member) []message.Edit {
			c.change(l, edit(message.EditRemove, heir))
			return edit(message.EditAdd, heir)
		},
		"it had NeverLeader": func(c *Cluster, l, heir *member) []message.Edit {
			c.change(l, priorities(raft.NeverLeader, heir))
			return priorities(0, heir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(c *Cluster) {
				l := c.elect()
				c.elapse(c.swarm.Election)
				heir := c.but(l)[0]
				edits := append(lets(c, l, heir), priorities(raft.NeverLeader, c.but(heir)...)...)
				c.elapse(c.swarm.Election)
				leavesHeir(c, l, heir, edits)
				c.await("the only voter that may lead does", func() bool { return c.leader() == heir },
					c.now+20*c.swarm.Election)
			})
		})
	}
}

// leavesHeir makes a change that heir does not get, and restarts the others once it is committed.
func leavesHeir(c *Cluster, l, heir *member, edits []message.Edit) {
	before, others := l.Configuration().Index, c.but(heir)
	c.filter = func(_, to int, data []byte) int {
		msg := c.decoded(data)
		newer := carries(&msg, func(k *raft.Configuration) bool { return k.Index > before })
		return int(record.Bit(to != heir.Index || !newer))
	}
	c.askChange(l, edits, 0, 0)
	lacks := func(m *member) bool {
		k := m.OnDisk()
		return k.Index <= before || k.Joint() || k.Index > m.Status.Committed
	}
	c.await("the others commit the change", func() bool { return !slices.ContainsFunc(others, lacks) },
		c.now+10*c.swarm.Election)
	for _, m := range others {
		m.snapshots.Request() // so that it still knows after the crash that the change is committed
	}
	c.elapse(c.swarm.Election / 4)
	for _, m := range others {
		m.crash(true, c.swarm.Election)
	}
	c.elapse(c.swarm.Election / 2)
	c.filter = nil
	c.check(heir.Configuration().Index <= before, "I35 not vacuous", "it has the change%s",
		c.summary())
}

// The only voter that may lead is started empty, and is not told who the others are.
func TestScenarioOnlyElectableVoterIsEmpty(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l, _ := c.onlyCandidate()
		l.loseDisk(raft.Configuration{}, &episode{})
		c.await("it leads again", func() bool { return c.leader() == l }, c.now+30*c.swarm.Election)
	})
}

// Nobody stands in for a voter that is down, nor for one that campaigns and lacks only a quorum.
func TestScenarioNoInterimLeaderWithoutNeed(t *testing.T) {
	for _, candidateIsUp := range []bool{false, true} {
		play(t, 5, func(c *Cluster) {
			l, never := c.onlyCandidate()
			down := []*member{l}
			if candidateIsUp {
				down = never[1:]
			}
			for _, m := range down {
				m.crash(true, 50*c.swarm.Election)
			}
			c.nobodyCampaigns(never, 60*c.swarm.Election)
		})
	}
}

// The only voter that may lead lacks a quorum, and grants pre-votes between its campaigns. Then it
// dies. When the others return, nobody stands in for it.
func TestScenarioNoInterimLeaderForADeadVoter(t *testing.T) {
	slow.Test(t)
	for lives := range 12 {
		play(t, 5, func(c *Cluster) {
			l, never := c.onlyCandidate()
			for _, m := range never[1:] {
				m.crash(true, 30*c.swarm.Election)
			}
			c.elapse(10*c.swarm.Election + time.Duration(lives)*c.swarm.Election/2)
			l.crash(true, 50*c.swarm.Election)
			c.nobodyCampaigns(never, 45*c.swarm.Election)
		})
	}
}

func (c *Cluster) nobodyCampaigns(among []*member, d time.Duration) {
	campaigns := func(m *member) bool { return m.up() && m.Status.Role != core.Follower }
	found := c.runWhile(func() bool { return !slices.ContainsFunc(among, campaigns) }, c.now+d)
	c.check(!found, "I18 non-members", "a member stands in%s", c.summary())
}
