package sim

import (
	"errors"
	"testing"
	"time"

	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// returned runs until the call has returned.
func (c *Cluster) returned(x *call) {
	open := func() bool {
		for _, other := range x.m.admin.calls {
			if other == x {
				return true
			}
		}
		return false
	}
	c.check(c.runWhile(open, c.now+60*c.swarm.Election), "I33 convergence", "a call never returns%s",
		c.summary())
}

// isVoter checks whether the leader counts m among the voters.
func (c *Cluster) isVoter(m *member, want bool) {
	l := c.elect()
	c.check(l.Configuration().IsVoter(m.ID) == want, "I19 changes are made once", "m%d votes: %v%s",
		m.Index, !want, c.summary())
}

// A leader adds a machine for a user of a follower, and its reply is lost. The next leader removes
// the machine for another user. Then the follower, whose user still waits, asks that leader again,
// before or after it has learned all that. The machine must not be added again.
func TestScenarioRepeatedChangeUndoesNothing(t *testing.T) {
	for _, learns := range []bool{false, true} {
		playIn(t, roomy(5, 1), func(c *Cluster) { repeatedChange(c, learns) })
	}
}

func repeatedChange(c *Cluster, learns bool) {
	a := c.elect()
	c.elapse(c.swarm.Election)
	f, joiner := c.but(a)[0], c.members[5]
	deaf := c.cut([]int{a.Index}, []int{f.Index})
	adds := edit(message.EditAdd, joiner)
	adds[0].Peers[0].Priority = raft.NeverLeader
	x := f.userCalls(&checkers.Call{Edits: adds}, 0, never)
	c.await("the change is made", func() bool {
		conf := a.Configuration()
		return conf.IsVoter(joiner.ID) && !conf.Joint() && conf.Index <= a.Status.Committed
	}, c.now+10*c.swarm.Election)
	alone := c.cut(c.others(f.Index), []int{f.Index})
	a.crash(true, never)
	b := c.elect(c.but(a, f, joiner)...)
	r := c.change(b, edit(message.EditRemove, joiner))
	c.check(r.Err == nil, "I35 not vacuous", "%v", r.Err)
	mute := func() {}
	if learns { // before it can ask
		mute = c.cut([]int{f.Index}, c.others(f.Index), fetches)
	}
	deaf()
	alone()
	if learns {
		c.await("the follower has caught up", func() bool {
			return f.Configuration().Index == b.Configuration().Index
		}, c.now+10*c.swarm.Election)
		c.elapse(c.swarm.Election)
	}
	mute()
	c.returned(x)
	reply := x.client.Reply()
	c.check(errors.Is(reply.Err, raft.ErrConfigurationStale) && reply.Unknown,
		"I19 answers tell the truth", "%v", reply.Err)
	c.isVoter(joiner, false)
	a.restartAfter(0)
}

// The first request for a change is delayed. The user's member asks the next leader, which makes
// the change, and somebody undoes it. Then the first leader leads again and gets the late request.
// It must not make the change again.
func TestScenarioRequestArrivesLate(t *testing.T) {
	playIn(t, roomy(3, 1), func(c *Cluster) {
		a := c.elect()
		c.elapse(c.swarm.Election)
		f, b, joiner := c.but(a)[0], c.but(a)[1], c.members[3]
		x := f.newCall(&checkers.Call{Edits: edit(message.EditAdd, joiner)}, 0, never)
		late := x.attempt(a)
		c.handOver(a, b)
		x.run()
		c.returned(x)
		c.check(x.client.Reply().Err == nil, "I35 not vacuous", "%v", x.client.Reply().Err)
		c.isVoter(joiner, true)
		r := c.change(b, edit(message.EditRemove, joiner))
		c.check(r.Err == nil, "I35 not vacuous", "%v", r.Err)
		c.handOver(b, a)
		answered := false
		a.admin.serve(f.ID, late.Bytes, func([]byte) { answered = true })
		c.elapse(5 * c.swarm.Election)
		c.check(answered, "I35 not vacuous", "the request did not arrive")
		c.isVoter(joiner, false)
	})
}

// The first request for a change is delayed. The second is refused, because another change is in
// progress. The leader restarts, leads again, and remembers neither. When the first request
// arrives, the change is made. So the user must not have been told that it had no effect.
func TestScenarioRefusedRetryLeavesTheOutcomeUnknown(t *testing.T) {
	playIn(t, roomy(3, 2), func(c *Cluster) {
		a := c.elect()
		c.elapse(c.swarm.Election)
		f, joiner, dead := c.but(a)[0], c.members[3], c.members[4]
		dead.crash(true, never)
		x := f.newCall(&checkers.Call{Edits: edit(message.EditAdd, joiner)}, 0, never)
		late := x.attempt(a)
		other := c.askChange(a, edit(message.EditAdd, dead), 0, 8*c.swarm.Election)
		c.elapse(4 * c.swarm.Election) // no reply comes
		x.run()
		c.returned(x)
		c.check(errors.Is(x.client.Reply().Err, raft.ErrChangeInProgress), "I35 not vacuous", "%v",
			x.client.Reply().Err)
		c.await("the other change is abandoned", func() bool { return other.Answered },
			c.now+10*c.swarm.Election)
		a.crash(true, time.Millisecond)
		c.await("all follow again", c.allFollowLeader, c.now+30*c.swarm.Election)
		if l := c.leader(); l != a {
			c.handOver(l, a)
		}
		a.admin.serve(f.ID, late.Bytes, func([]byte) {})
		c.elapse(5 * c.swarm.Election)
		c.isVoter(joiner, true)
		dead.restartAfter(0)
	})
}

// handOver transfers leadership and waits until all follow the new leader.
func (c *Cluster) handOver(from, to *member) {
	c.askTransfer(from, to.ID)
	c.await("leadership is transferred", func() bool {
		return c.leader() == to && c.allFollowLeader()
	}, c.now+10*c.swarm.Election)
	c.elapse(c.swarm.Election)
}

// Within one turn of a leader, its transfer is called off, it appends a command, and it begins a
// second transfer to the same voter. The command was appended during neither transfer (I19).
func TestScenarioCommandBetweenTwoTransfers(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		target := c.but(l)[0]
		c.cutFor(c.swarm.Election/4, []int{target.Index}, c.others(target.Index))
		c.askTransfer(l, target.ID)
		c.check(l.Status.Transferring == target.ID, "I35 not vacuous", "no transfer has begun")

		last := l.Status.Last.Index
		l.scheduled = true // so the inputs gather
		c.askTransfer(l, l.ID)
		write := c.writeOne(l)
		second := c.askTransfer(l, target.ID)
		l.takeTurn()
		c.check(l.Status.Transferring == target.ID && l.Status.Last.Index == last+1, "I35 not vacuous",
			"the turn did not append the command and begin the second transfer")

		c.await("the command is acknowledged, and the second transfer succeeds", func() bool {
			return write.Fate == checkers.Acked && second.Answered && second.Err == nil
		}, c.now+5*c.swarm.Election)
	})
}

// A user of each member, leader or not, transfers leadership and adds a machine.
func TestScenarioCallsOnAnyMember(t *testing.T) {
	playIn(t, roomy(3, 3), func(c *Cluster) {
		c.elect()
		c.elapse(c.swarm.Election)
		for i := range 3 {
			x := c.members[i].userCalls(&checkers.Call{Transfer: true}, 0, never)
			c.returned(x)
			c.check(x.client.Reply().Err == nil, "I33 convergence", "%v", x.client.Reply().Err)
			add := &checkers.Call{Edits: edit(message.EditAdd, c.members[3+i])}
			x = c.members[i].userCalls(add, 0, never)
			c.returned(x)
			c.check(x.client.Reply().Err == nil, "I33 convergence", "%v", x.client.Reply().Err)
			c.isVoter(c.members[3+i], true)
		}
	})
}

// attempt returns the attempt that the client makes when a leads.
func (x *call) attempt(a *member) decide.AdminAttempt {
	s := x.m.machine.Status()
	_, next := x.client.Next(x.m.clock(), raft.Peer{ID: a.ID, Addr: a.addr}, s.Configuration.Index,
		s.Removed)
	return next
}
