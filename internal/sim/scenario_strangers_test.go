package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// mustChange makes a change of the members that the scenario needs.
func (c *Cluster) mustChange(at *member, edits ...[]message.Edit) {
	var all []message.Edit
	for _, e := range edits {
		all = append(all, e...)
	}
	r := c.change(at, all)
	c.check(r.Answered && r.Err == nil, "I35 not vacuous", "the change fails: %v", r.Err)
}

// Some voters are away while another one is replaced. Then all that know the new voter die. With
// it, those that were away are a majority.
func TestScenarioMajorityWithAVoterThatTheOthersHaveNeverSeen(t *testing.T) {
	for _, voters := range []int{3, 5} {
		playIn(t, roomy(voters, 1), func(c *Cluster) {
			l, fresh := c.elect(), c.members[voters]
			c.elapse(c.swarm.Election)
			others := c.but(l, fresh)
			away, retired := others[:voters/2], others[voters/2]
			for _, m := range away {
				m.crash(true, 10*c.swarm.Election)
			}
			c.mustChange(l, edit(message.EditAdd, fresh), edit(message.EditRemove, retired))
			for _, m := range c.but(append(away[:len(away):len(away)], fresh)...) {
				m.crash(true, 60*c.swarm.Election)
			}
			c.elect(fresh)
		})
	}
}

// A deposed leader has appended a configuration in vain, at a higher index than the one that has
// added the next leader. It is strict, so only the word of the other voters helps it.
func TestScenarioDeposedLeaderFollowsANewVoter(t *testing.T) {
	w := roomy(3, 2)
	w.Limits.StrictMembership = true
	playIn(t, w, func(c *Cluster) {
		old, fresh := c.elect(), c.members[3]
		c.elapse(c.swarm.Election)
		c.cutFor(20*c.swarm.Election, []int{old.Index}, c.others(old.Index))
		for range 20 {
			c.writeOne(old)
		}
		c.askChange(old, edit(message.EditAddLearner, c.members[4]), 0, 0)
		l := c.elect(c.but(old)...)
		c.elapse(c.swarm.Election)
		c.mustChange(l, edit(message.EditAdd, fresh))
		c.askTransfer(l, fresh.ID)
		c.elect(fresh)
		c.check(old.Configuration().Index > fresh.Configuration().Index, "I35 not vacuous",
			"the configuration of the deposed leader has the lower index")
		c.elapse(22 * c.swarm.Election)
		c.check(old.Status.Leader == fresh.ID, "I33 convergence", "m%d follows %q", old.Index,
			old.Status.Leader)
	})
}

// A peer that is no member keeps claiming to lead a voter that has lost its leader.
func TestScenarioNonMemberClaimsToLead(t *testing.T) {
	claim := func(c *Cluster, to *member) {
		term, stranger := to.Status.Term, c.members[len(c.members)-1]
		for range 50 {
			to.receive(transport.Encode(nil, &raft.Message{
				Cluster: "sim", Group: c.swarm.Limits.Group, From: stranger.ID, To: to.ID, Term: term + 100,
				Body: &message.Heartbeat{Round: 1},
			}))
			c.elapse(c.swarm.Heartbeat)
			c.check(to.Status.Term == term, "I39 no vote, no power", "m%d follows a stranger", to.Index)
		}
	}
	t.Run("it reaches one voter, which has a leader", func(t *testing.T) {
		playIn(t, roomy(5, 1), func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			rest := c.others(l.Index)
			c.cutFor(12*c.swarm.Election, rest[:1], []int{l.Index, rest[2], rest[3]})
			claim(c, c.members[rest[0]])
		})
	})
	t.Run("it reaches a quorum, which can't elect", func(t *testing.T) {
		playIn(t, roomy(3, 1), func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			c.filter = func(_, _ int, data []byte) int {
				if _, vote := c.decoded(data).Body.(*message.RequestVote); vote {
					return 0
				}
				return 1
			}
			l.crash(true, 12*c.swarm.Election)
			claim(c, c.but(l)[0])
		})
	})
	t.Run("it reaches nobody, and is strict", func(t *testing.T) {
		w := roomy(3, 1)
		w.Limits.StrictMembership = true
		playIn(t, w, func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			alone := c.but(l)[0]
			c.cutFor(12*c.swarm.Election, []int{alone.Index}, c.others(alone.Index))
			claim(c, alone)
		})
	})
}
