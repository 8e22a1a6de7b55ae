package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
)

// tune changes the election timeout of a running member.
func (m *member) tune(election time.Duration) {
	m.note("tune", uint64(election))
	t := m.c.firstTuning()
	t.timeouts.Election = election
	m.input(func() { m.in.Tune = &decide.Tuning{Timeouts: t.timeouts, Retention: t.retention} })
}

// A leader that is cut off raises its timeout, twice. Nobody has promised it that much.
func TestScenarioLongerTimeoutExtendsNoLease(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.holdsLeaseSoon(l)
		l.leave(c.but(l))
		l.tune(3 * c.swarm.Election)
		c.elapse(c.swarm.Heartbeat)
		l.tune(4 * c.swarm.Election)
		c.elect(c.but(l)...) // I24 compares
		l.tune(c.swarm.Election)
	})
}

// Members change their timeouts at random, before and after the leader is cut off. Until then it
// keeps its term and its lease.
func TestScenarioTimeoutsChangeUnderALease(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		tuneAll := func() {
			for _, m := range c.members {
				m.tune(m.draw.Between(c.swarm.Election, 5*c.swarm.Election)) // I34 assumes no less
			}
		}
		for range 10 {
			tuneAll()
			c.elapse(l.draw.Wait(c.swarm.Heartbeat))
			c.check(l.Status.Role == core.Leader && l.HoldsLease(), "I34 stable leadership",
				"m%d has lost its lease to a change of timeouts", l.Index)
		}
		l.leave(c.but(l))
		tuneAll()
		c.elect(c.but(l)...) // I24 compares
		for _, m := range c.members {
			m.tune(c.swarm.Election)
		}
	})
}

// Voters that have lost their leader lower their timeouts. They have promised it more.
func TestScenarioShorterTimeoutBreaksNoPromise(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		for _, m := range c.members {
			m.tune(5 * c.swarm.Election)
		}
		c.elapse(c.swarm.Election)
		c.holdsLeaseSoon(l)
		l.leave(c.but(l))
		for _, m := range c.but(l) {
			m.tune(c.swarm.Election)
		}
		c.elect(c.but(l)...) // I24 compares
		l.tune(c.swarm.Election)
	})
}

// The timeout is raised, and lowered again. When the long promises have ended, all members restart.
func TestScenarioRestartLongAfterALongTimeout(t *testing.T) {
	playIn(t, leased(3, 0), func(c *Cluster) {
		c.holdsLeaseSoon(c.elect())
		long := 50 * c.swarm.Election
		for _, timeout := range []time.Duration{long, c.swarm.Election} {
			for _, m := range c.members {
				m.tune(timeout)
			}
			c.elapse(c.swarm.Election)
		}
		c.elapse(long)
		for _, m := range c.members {
			m.crash(true, c.swarm.Heartbeat)
		}
		c.elect()
	})
}
