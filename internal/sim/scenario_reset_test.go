package sim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// of returns the configuration with those voters.
func of(voters []*member) raft.Configuration {
	return raft.Configuration{Voters: edit(message.EditAdd, voters...)[0].Peers}
}

// resetPeers makes the given members the only voters, as an operator does when the others are lost
// for good.
func (m *member) resetPeers(voters []*member) (err error) {
	conf := of(voters)
	refused := func(o raft.Outcome, cause error) {
		if o == raft.NotAppended {
			err = cause
		}
	}
	m.input(func() {
		m.in.Resets = []decide.Reset{{Voters: conf.Voters, Done: refused}}
		m.feed()
		if err == nil {
			m.c.history.Reset(m.Member, &conf)
		}
	})
	return err
}

// longest returns the member with the longest log.
func longest(list []*member) (best *member) {
	for _, m := range list {
		if best == nil || best.Status.Last.Less(m.Status.Last) {
			best = m
		}
	}
	return best
}

// busy writes commands for a while.
func (c *Cluster) busy(draw *swarm.Stream, m *member) {
	for range 5 + draw.Pick(10) {
		c.write(nil, m, draw.Pick(c.swarm.Keys), 20, 1+draw.Pick(4), 1)
		c.elapse(draw.Wait(c.swarm.Heartbeat / 4))
	}
}

// A majority is lost for good, half of the time with writes that only it had. The peers are reset
// on the survivor with the longest log, which may lose power during that. The group continues with
// the log of that member, and another machine can join.
func TestScenarioResetPeers(t *testing.T) {
	slow.Test(t)
	lost, crashed := 0, 0
	for seed := range uint64(24) {
		w := roomy(3+2*int(seed%2), 1)
		w.Keys = 4
		r := Run(Config{Seed: seed, Swarm: w, Script: func(c *Cluster) {
			c.firing = true
			n, again := c.loseMajority(seed%4 < 2)
			lost, crashed = lost+n, crashed+again
			c.liveness()
		}})
		report(t, r.Failure)
	}
	t.Logf("%d acknowledged writes were lost, %d resets had to be repeated", lost, crashed)
	require.Greater(t, lost, 100, "I35 not vacuous: acknowledged writes that were lost")
	require.Positive(t, crashed, "I35 not vacuous: resets that a crash undid")
}

// loseMajority is the script. It returns the number of acknowledged writes that were lost, and how
// often the reset had to be repeated.
func (c *Cluster) loseMajority(apart bool) (lost, again int) {
	draw := swarm.NewStream(c.Seed, 8000)
	l, spare := c.elect(), c.members[c.swarm.Members]
	left := c.but(l, spare)[:c.swarm.Members/2]
	c.busy(draw, l)
	if draw.Chance(0.5) {
		left[0].snapshots.Request()
	}
	if late := left[len(left)-1]; len(left) > 1 {
		c.cutFor(never, []int{late.Index}, []int{l.Index})
		c.busy(draw, l)
	}
	since := time.Duration(never)
	if apart {
		since = c.now
		for _, m := range left {
			c.cutFor(never, []int{m.Index}, c.others(m.Index))
		}
		c.busy(draw, l)
	} else {
		c.elapse(c.swarm.Election / 4)
	}
	on := longest(left)
	for _, m := range c.but(slices.Concat(left, []*member{spare})...) {
		m.stopForGood()
	}
	c.mend()
	if !apart {
		err := on.resetPeers(left)
		c.check(errors.Is(err, raft.ErrQuorumAvailable), "I18 non-members",
			"m%d resets its peers although it has just heard the leader: %v", on.Index, err)
	}
	c.elapse(4 * c.swarm.Election)
	// The operator tries the survivors in turn. History.Reset checks the last one that finds no longer log.
	for _, m := range left {
		m.input(func() {
			m.in.Compare = of(left).Voters
			m.feed()
		})
		c.elapse(c.swarm.Heartbeat)
		if !slices.ContainsFunc(m.machine.Status().Survivors, func(s core.Survivor) bool { return s.Ahead }) {
			on = m
		} else {
			c.check(m != longest(left), "I33 convergence", "m%d has the longest log, and finds a longer one", m.Index)
		}
	}
	last, crash, want := on.Status.Last, draw.Chance(0.7), of(left)
	for !on.Configuration().SameMembers(&want) {
		again++
		err := on.resetPeers(left)
		c.check(err == nil, "I33 convergence", "m%d does not reset its peers: %v", on.Index, err)
		if crash {
			on.crash(true, c.swarm.Heartbeat)
			c.elapse(2 * c.swarm.Heartbeat)
		}
	}
	next := c.elect(left...)
	c.check(next.Current.TermAt(last.Index) == last.Term, "I25 no lost write",
		"m%d leads, and has not kept the entry %v of m%d", next.Index, last, on.Index)
	for _, o := range c.ops {
		c.check(!o.Lost || o.End > since, "I25 no lost write", "write %d is lost", o.Serial)
		if o.Lost {
			lost++
		}
	}
	r := c.change(next, edit(message.EditAdd, spare))
	c.check(r.Answered && r.Err == nil, "I33 convergence", "nobody can join: %v", r.Err)
	return lost, again - 1
}
