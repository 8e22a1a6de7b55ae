package sim

import (
	"errors"
	"slices"
	"testing"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// The scenarios of this file change the voters beside damaged snapshots. Ordinary seeds damage only a minority, and seldom make
// that minority the only voters.

const keepsState = "I86 a change keeps a voter with the state"

// loseState restarts a member with its only snapshot damaged. It installs no other one until its snapshots are released.
func (m *member) loseState() {
	m.crash(true, never)
	m.damageSnapshot()
	m.restartAfter(0)
	m.c.elapse(m.c.swarm.Election / 100)
	m.snapshots.Held = true
	m.c.check(m.up() && m.Status.LacksState, "I35 not vacuous", "m%d has its state%s", m.Index, m.c.summary())
}

// checkKeepsState asks for a change that would leave no running voter with the state, and checks that such a voter stays.
func (c *Cluster) checkKeepsState(l *member, edits ...[]message.Edit) {
	before := l.Configuration().Clone()
	r := c.change(l, slices.Concat(edits...))
	c.check(before.SameMembers(l.Configuration()), keepsState, "the members are now %v%s", l.Configuration(), c.summary())
	c.check(r.Answered && errors.Is(r.Err, raft.ErrCatchUp), "I19 answers tell the truth", "the change ends with %v", r.Err)
}

func TestScenarioLeaderLeavesNoDamagedVoterAlone(t *testing.T) {
	for _, reelected := range []bool{false, true} {
		w := roomy(2, 0)
		w.KeepSnapshots = 1
		playIn(t, w, func(c *Cluster) {
			l := c.elect()
			damaged := c.but(l)[0]
			c.writeAndCompact(l)
			damaged.loseState()
			c.elapse(c.swarm.Election)
			if term := l.Status.Term; reelected {
				c.cutFor(3*c.swarm.Election, []int{l.Index}, []int{damaged.Index})
				c.elapse(3 * c.swarm.Election)
				c.elect(l)
				c.check(l.Status.Term > term, "I35 not vacuous", "m%d has stayed the leader", l.Index)
			}

			c.checkKeepsState(l, edit(message.EditDemote, l))

			damaged.snapshots.Release()
			c.mustChange(l, edit(message.EditDemote, l))
		})
	}
}

// The witness and the damaged voter are a majority of the new voters.
func TestScenarioLeaderReliesOnNoVoterThatIsDown(t *testing.T) {
	playIn(t, witnessed(4), func(c *Cluster) {
		x := c.cast()
		damaged, down := x.others[0], x.others[1]
		c.writeAndCompact(x.leader)
		damaged.loseState()
		down.crash(true, never)
		c.elapse(2 * c.swarm.Election)

		c.checkKeepsState(x.leader, edit(message.EditDemote, x.leader, x.others[2]))

		damaged.snapshots.Release()
	})
}

// leadWithoutState makes the leader lose its state, and lead again beside the witness, while the other full voter is down.
func (c *Cluster) leadWithoutState() cast {
	x := c.cast()
	c.writeAndCompact(x.leader)
	x.others[0].crash(true, never)
	c.writeOne(x.leader)
	c.elapse(c.swarm.Election / 2)
	x.leader.loseState()
	x.leader.snapshots.Release()
	// The other voter runs just long enough to be refused for its shorter log.
	c.filter = func(from, to int, data []byte) int {
		_, asks := c.decoded(data).Body.(*message.RequestVote)
		if (asks && from == x.witness.Index) || (!asks && (from == x.others[0].Index || to == x.others[0].Index)) {
			return 0
		}
		return 1
	}
	x.others[0].restartAfter(0)
	c.elect(x.leader)
	x.others[0].crash(true, never)
	c.filter = nil
	c.elapse(c.swarm.Election)
	return x
}

func TestScenarioLeaderWithoutStateDoesNotStayAlone(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.leadWithoutState()
		c.checkKeepsState(x.leader, edit(message.EditRemove, x.others[0], x.witness))
	})
}

// A leader without state takes no commands, so a change that waits must not keep it in office.
func TestScenarioLeaderWithoutStateHandsOverDuringAChange(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.leadWithoutState()
		c.askChange(x.leader, edit(message.EditRemove, x.others[0], x.witness), 0, 0)
		x.others[0].restartAfter(0)
		c.elapse(4 * c.swarm.Election)
		c.check(c.leader() == x.others[0], "I38 a healthy majority serves", "the voter with the state does not lead%s", c.summary())
	})
}

// The leader has not heard of the damage, and leaves the damaged voter alone. The operator recovers the group on that leader.
func TestScenarioOnlyVoterWithoutStateFollowsARecovery(t *testing.T) {
	w := roomy(2, 0)
	w.KeepSnapshots = 1
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		damaged := c.but(l)[0]
		c.writeAndCompact(l)
		c.filter = func(_, _ int, data []byte) int {
			if _, asks := c.decoded(data).Body.(*message.InstallSnapshotReply); asks {
				return 0
			}
			return 1
		}
		damaged.loseState()
		damaged.snapshots.Release()
		c.mustChange(l, edit(message.EditDemote, l))
		c.elapse(10 * c.swarm.Election)
		c.filter = nil

		err := l.resetPeers(c.members)
		c.check(err == nil, "I33 convergence", "m%d does not reset its peers: %v", l.Index, err)
		c.elect(l)
		c.elapse(5 * c.swarm.Election)
		c.check(!damaged.Status.LacksState, "I33 convergence", "m%d has not got its state", damaged.Index)
	})
}

// The only voter has nobody to ask about an unknown peer. It does not lead, because its disk does not finish the write of its vote.
func TestScenarioOnlyVoterRefusesANonMember(t *testing.T) {
	playIn(t, roomy(1, 1), func(c *Cluster) {
		only, stranger := c.elect(), c.members[1]
		c.elapse(c.swarm.Election)
		only.crash(true, never)
		only.disk.Held = true
		only.restartAfter(0)
		c.elapse(c.swarm.Election)
		term := only.Status.Term
		c.check(only.up() && only.Status.Role != core.Leader, "I35 not vacuous", "m%d leads", only.Index)
		for range 50 {
			only.receive(transport.Encode(nil, &raft.Message{
				Cluster: "sim", Group: c.swarm.Limits.Group, From: stranger.ID, To: only.ID, Term: term + 100,
				Body: &message.Heartbeat{Round: 1},
			}))
			c.elapse(c.swarm.Heartbeat)
			c.check(only.Status.Term == term, "I39 no vote, no power", "m%d follows a stranger", only.Index)
		}
	})
}
