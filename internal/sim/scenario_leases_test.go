package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// leased returns a calm cluster in which all machines run with Options.LeaseReads.
func leased(members, spares int) *swarm.Swarm {
	w := roomy(members, spares)
	w.Leases = swarm.Leases{On: true, Reads: 1<<(members+spares) - 1}
	w.Limits.ClockDrift = swarm.ClockDrift
	return w
}

// playOften runs a script in some clusters, which differ in their clocks and in what is left to
// chance.
func playOften(t *testing.T, w *swarm.Swarm, script func(c *Cluster)) {
	t.Helper()
	for seed := range uint64(sample(40)) {
		r := Run(Config{Seed: seed, Swarm: w, Script: func(c *Cluster) {
			c.firing = true
			script(c)
		}})
		report(t, r.Failure)
	}
}

// leave cuts a member off from others, which notice that its connections end.
func (m *member) leave(others []*member) {
	for _, x := range others {
		m.c.links[m.Index*len(m.c.members)+x.Index].disconnect()
	}
	m.c.elapse(10 * m.c.swarm.LinkDelay)
	m.c.cutFor(never, []int{m.Index}, indexes(others))
}

// holdsLeaseSoon runs until the member holds a lease.
func (c *Cluster) holdsLeaseSoon(m *member) {
	ok := c.runWhile(func() bool { return !m.HoldsLease() }, c.now+2*c.swarm.Election)
	c.check(ok, "I33 convergence", "m%d gets no lease", m.Index)
}

// With leases the next leader has to wait until the promises to the last one end, by the slowest of
// the clocks, and no longer.
func TestScenarioFailoverWithLeases(t *testing.T) {
	slow.Test(t)
	seeds := sample(100)
	for _, members := range []int{3, 5} {
		var quick, slow []time.Duration
		for seed := range uint64(seeds) {
			quick = append(quick, failover(t, leased(members, 0), seed, true))
			slow = append(slow, failover(t, leased(members, 0), seed, false))
		}
		slices.Sort(quick)
		slices.Sort(slow)
		timeout := calm(members).Election
		t.Logf("%d members, election timeout %v: a leader %v after the crash (at most %v); where nobody "+
			"notices, %v (at most %v)", members, timeout, quick[seeds/2], quick[seeds-1], slow[seeds/2],
			slow[seeds-1])
		require.Less(t, quick[seeds*9/10], timeout*10/9+timeout/10)
		require.Less(t, quick[seeds-1], timeout*3/2, "one vote in 200 is split, and repeated")
		require.Less(t, slow[seeds-1], 2*timeout*10/9+timeout/10)
	}
}

// A leader is cut off, and its clock may be slower than those of the others. They elect another one
// as soon as their promises end. By then the lease is over.
func TestScenarioLeaseEndsBeforeTheNextElection(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		c.holdsLeaseSoon(l)
		l.leave(c.but(l))
		c.elect(c.but(l)...) // I24 compares
	})
}

// Two voters miss the leader and want to be elected. The others have promised a lease, and keep
// that although they restart. A promise that they would forget gives no lease.
func TestScenarioPromiseOutlivesARestart(t *testing.T) {
	slow.Test(t)
	for _, durable := range []bool{true, false} {
		w := leased(5, 0)
		if !durable {
			w.Leases.Reads = 0
		}
		playOften(t, w, func(c *Cluster) {
			l := c.elect()
			c.elapse(c.swarm.Election)
			rest := c.but(l)
			loyal, impatient := rest[:2], rest[2:]
			c.cutFor(never, []int{l.Index}, indexes(impatient))
			c.elapse(2 * c.swarm.Election)
			if durable {
				c.holdsLeaseSoon(l)
			} else {
				for _, m := range loyal {
					m.disk.Held = true
				}
				l.input(func() { l.levels.WantsTenure = true })
				c.elapse(3 * c.swarm.Heartbeat)
			}
			c.cutFor(never, []int{l.Index}, c.others(l.Index))
			for _, m := range loyal {
				m.crash(true, time.Millisecond)
				m.disk.Held = false
			}
			c.elect(rest...) // I24 compares
		})
	}
}

// The voters are replaced, and the leader loses the new ones. The old ones still answer it for a
// while, but what they promise means nothing now.
func TestScenarioLeaseFollowsTheConfiguration(t *testing.T) {
	playOften(t, leased(3, 2), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		spares := c.members[3:]
		r := c.change(l, edit(message.EditReplace, l, spares[0], spares[1]))
		c.check(r.Answered && r.Err == nil && l.Status.Role == core.Leader, "I35 not vacuous",
			"the change: %v", r.Err)
		l.leave(spares)
		c.elect(spares...) // I24 compares
	})
}

// Leadership is transferred. The old leader has no lease from before the target is asked.
func TestScenarioTransferEndsTheLease(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		c.holdsLeaseSoon(l)
		to, at := c.but(l)[0], c.now
		c.askTransfer(l, to.ID)
		c.elect(to) // I24 compares
		c.check(c.now-at < c.swarm.Election/4, "I33 convergence", "the transfer takes %v", c.now-at)
	})
}

// A leader's machine is suspended for longer than its lease. Its users resume before its loop does,
// and must not believe the old lease: the group has another leader and newer entries.
func TestScenarioSuspendedLeader(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		c.holdsLeaseSoon(l)
		l.suspend(5 * c.swarm.Election)
		next := c.elect(c.but(l)...)
		c.writeOne(next)
		c.elapse(c.swarm.Election)
		c.check(l.paused, "I35 not vacuous", "m%d has resumed", l.Index)
		l.resume()
		c.readIn(mode{lease: true}, nil, l, 0) // I23 and I20 check it
		c.readIn(mode{maxStale: c.swarm.Election}, nil, l, 0)
		c.elapse(c.swarm.Election)
	})
}

// Links are slow, and everybody writes and reads all the time. No state is older than a read
// allows, although the answers that say how fresh it is are old when they come.
func TestScenarioBoundedStaleness(t *testing.T) {
	slow.Test(t)
	w := leased(3, 0)
	w.LinkDelay = w.Election / 8
	w.Limits.ClockDrift = 0.01
	playOften(t, w, func(c *Cluster) {
		for _, m := range c.members {
			m.rate = 1 // what is allowed for wrong clocks would hide a small mistake
		}
		l := c.elect()
		c.elapse(c.swarm.Election)
		for i := range 400 {
			c.writeOne(l)
			m, stale := c.members[i%3], time.Duration(1+i%7)*c.swarm.Election/4
			c.readIn(mode{maxStale: stale}, nil, m, 0) // I43 compares
			c.elapse(c.swarm.Election / 40)
		}
		c.check(c.report.Leases.Stale > 30, "I35 not vacuous", "%d reads allow a stale state",
			c.report.Leases.Stale)
	})
}

// All members have work that only the leader may do. Whatever happens to the leader, the next one
// begins soon, and never before the work of the last one must have ended.
func TestScenarioLeaderOnlyWorkNeverOverlaps(t *testing.T) {
	slow.Test(t)
	w := leased(3, 0)
	w.Leases.Reads, w.Leases.Work = 0, 1
	playOften(t, w, func(c *Cluster) {
		c.elapse(10 * c.swarm.Election)
		for _, happens := range []func(*member){
			func(l *member) { c.askTransfer(l, "") },
			func(l *member) { l.suspend(5 * c.swarm.Election) },
			func(l *member) { l.pause(5 * c.swarm.Election) },
			func(l *member) { l.crash(true, 5*c.swarm.Election) },
		} {
			l, before := c.elect(), c.report.Leases.Tenures
			c.check(l.Tenure, "I35 not vacuous", "m%d does not work", l.Index)
			happens(l)
			ok := c.runWhile(func() bool { return c.report.Leases.Tenures == before || c.leader() == l },
				c.now+4*c.swarm.Election) // I44 compares
			c.check(ok, "I33 convergence", "nobody works after m%d%s", l.Index, c.summary())
			c.elapse(8 * c.swarm.Election)
		}
	})
}
