package sim

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var slownessSeedsFlag = flag.Int("slowness-seeds", 0, "how many seeds each TestScenarioSlowness... runs")

const (
	recoversPace = "I110 one slow machine does not set the pace"
	staysPut     = "I111 no needless transfer"
)

// slownessSeeds runs n seeds, unless the flags choose others.
func slownessSeeds(t *testing.T, n int, config func(seed uint64) Config) {
	for i := range uint64(cmp.Or(*slownessSeedsFlag, n)) {
		cfg := config(*fromFlag + i)
		cfg.Seed = *fromFlag + i
		if testing.Verbose() && *slownessSeedsFlag == 1 {
			cfg.Log = func(line string) { fmt.Println(line) }
		}
		if f := Run(cfg).Failure; f != nil {
			t.Logf("replay: go test ./internal/sim -run '%s$' -from %d -slowness-seeds 1 -v", t.Name(), cfg.Seed)
			report(t, f)
		}
	}
}

// slowRun is a group without other faults, in which the seed chooses a part of a machine, and how slow that part becomes.
type slowRun struct {
	*Cluster
	draw  *swarm.Stream
	part  int
	delay time.Duration
	// first is the first leader. If favored is set, it has the highest priority.
	first   *member
	favored bool
	term    raft.Term
}

func slowConfig(seed uint64, script func(*slowRun)) Config {
	draw := swarm.NewStream(seed, 7110)
	w := calm([...]int{3, 3, 4, 5}[draw.Pick(4)])
	w.Election, w.Heartbeat = time.Second, 200*time.Millisecond
	w.Limits.ElectionTimeout, w.Limits.HeartbeatInterval = w.Election, w.Heartbeat
	// No write may wait for five election timeouts, or its leader would be replaced for being blocked.
	w.Limits.MaxPendingBytes, w.Limits.MaxApplyBytes, w.Limits.Replication.BatchBytes = 512, 256, 256
	return Config{Swarm: w, SlowAfter: 5, Script: func(c *Cluster) {
		r := &slowRun{Cluster: c, draw: draw, part: int(seed % 3), favored: draw.Chance(0.5), first: c.elect()}
		r.delay = draw.Between(25*time.Millisecond, 150*time.Millisecond)
		if r.part == speed.Disk { // it can't keep up with a write in each step
			r.delay = draw.Between(slowStep*5/4, slowStep*3/2)
		}
		r.load(2*time.Second, nil)
		if r.favored {
			r.favor(r.first)
		}
		r.load(4*time.Second, nil)
		r.term = r.first.Status.Term
		script(r)
	}}
}

// favor gives m a higher priority than any other member has.
func (r *slowRun) favor(m *member) {
	r.askChange(r.elect(), priorities(int(r.now/time.Second), m), 0, 0)
}

// slowDown makes a part of m's machine take d longer.
func (m *member) slowDown(part int, d time.Duration) {
	*[...]*time.Duration{speed.Links: &m.linkTime, speed.Machine: &m.entryTime, speed.Disk: &m.disk.EntryTime}[part] = d
}

const slowStep = 100 * time.Millisecond

// load writes once in each step, through any member but avoid. It returns the share of the writes that were answered promptly.
func (r *slowRun) load(d time.Duration, avoid *member) (share float64) {
	const prompt = 20 * time.Millisecond
	through := r.but(avoid)
	for range d / slowStep {
		o := r.writeOne(through[r.draw.Pick(len(through))])
		r.elapse(prompt)
		if o.Fate == checkers.Acked {
			share += float64(slowStep) / float64(d)
		}
		r.elapse(slowStep - prompt)
	}
	return share
}

// named returns the members that the leader's health report calls slow.
func (r *slowRun) named() (ids []raft.PeerID) {
	for _, f := range r.elect().verdict().Warnings {
		if f.Kind == health.Slow {
			ids = append(ids, f.Member)
		}
	}
	return ids
}

func (r *slowRun) checkTransfers(most int, when string) {
	n := int(r.elect().Status.Term - r.term)
	r.check(n <= most, staysPut, "%d changes of leader %s; part %d takes %v", n, when, r.part, r.delay)
}

// One machine becomes slow, at once or gradually, may be restarted, and recovers.
func TestScenarioSlownessOfOneMachine(t *testing.T) {
	slow.Test(t)
	slownessSeeds(t, sample(15), func(seed uint64) Config {
		return slowConfig(seed, func(r *slowRun) {
			sick, transfers := r.first, 1
			if r.draw.Chance(0.25) {
				sick, transfers = r.but(sick)[0], 0
			}
			steps := time.Duration([...]int{1, 20}[r.draw.Pick(2)])
			for i := range steps {
				sick.slowDown(r.part, r.delay*(i+1)/steps)
				r.load(time.Second, sick)
			}
			r.load(14*time.Second, sick)
			share := r.load(5*time.Second, sick)
			r.check(share >= 0.9 && sick.Status.Role != core.Leader, recoversPace,
				"m%d is %v, its part %d takes %v, and %.2f of the writes are prompt", sick.Index, sick.Status.Role, r.part, r.delay, share)
			if r.draw.Chance(0.5) {
				sick.crash(false, time.Second)
			}
			r.load(20*time.Second, sick)
			r.checkTransfers(transfers, "beside a machine that is still slow")
			r.check(slices.Equal(r.named(), []raft.PeerID{sick.ID}), truthfulVerdict, "%s is slow, but it names %v", sick.ID, r.named())

			sick.slowDown(r.part, 0)
			r.load(25*time.Second, sick)
			r.check(len(r.named()) == 0, truthfulVerdict, "all are quick, but it names %v", r.named())
			r.check(!r.favored || r.elect() == r.first, recoversPace, "the voter of the highest priority has recovered, but does not lead")
		})
	})
}

// harmlessSlowness lists the cases in which the leadership must not move, or only once.
var harmlessSlowness = []func(*slowRun){
	func(r *slowRun) {
		for range 3 {
			r.first.slowDown(r.part, r.delay)
			r.load(r.draw.Between(time.Second, 2500*time.Millisecond), nil)
			r.first.slowDown(r.part, 0)
			r.load(6*time.Second, nil)
		}
		r.checkTransfers(0, "after spikes")
	},
	func(r *slowRun) {
		for _, m := range r.members {
			m.slowDown(r.part, r.delay/2)
		}
		r.load(20*time.Second, nil)
		r.checkTransfers(0, "although all members are equally slow")
	},
	func(r *slowRun) {
		far := r.but(r.first)[0]
		far.linkTime = r.delay
		if r.favored { // the group has never known the member nearer
			far.crash(false, 0)
			r.favor(far)
		} else {
			r.load(r.draw.Between(time.Second, 20*time.Second), nil)
			r.askTransfer(r.first, far.ID)
		}
		r.load(25*time.Second, far)
		r.check(r.elect() == far && len(r.named()) == 0, staysPut, "m%d was put far away, and does not stay: %v", far.Index, r.named())
	},
	func(r *slowRun) {
		for range 40 {
			for _, m := range r.members {
				m.slowDown(r.part, 0)
			}
			r.elect().slowDown(r.part, r.delay)
			r.load(time.Second, nil)
		}
		r.checkTransfers(1, "although any leader is slow")
	},
}

func TestScenarioSlownessThatMovesNothing(t *testing.T) {
	slow.Test(t)
	slownessSeeds(t, max(sample(15), len(harmlessSlowness)), func(seed uint64) Config {
		return slowConfig(seed, harmlessSlowness[seed%uint64(len(harmlessSlowness))])
	})
}

// Ordinary seeds run with all their faults, while the leaders' machines turn slow and are judged hastily.
func TestScenarioSlownessAmongOtherFaults(t *testing.T) {
	slow.Test(t)
	runs, verdicts := 0, 0
	slownessSeeds(t, sample(5), func(seed uint64) Config {
		return Config{SlowAfter: 2, Script: func(c *Cluster) {
			runs++
			c.start()
			for draw := swarm.NewStream(seed, 7111); c.now < c.swarm.Length; {
				c.elapse(3 * c.swarm.Election)
				m, part := cmp.Or(c.leader(), c.members[0]), draw.Pick(3)
				m.slowDown(part, draw.Between(c.swarm.Election/16, c.swarm.Election/4))
				c.runUntil(min(c.now+8*c.swarm.Election, max(c.now, c.swarm.Length)))
				m.slowDown(part, 0)
				if m.up() {
					verdicts += len(m.machine.Facts().Seen.Slow)
				}
			}
			// The checks of the healed group expect priorities to hold at once, so the members restart without their verdicts.
			c.SlowAfter = 0
			for _, m := range c.members {
				if m.up() {
					m.crash(false, 0)
				}
			}
			c.liveness()
		}}
	})
	t.Logf("%d verdicts in %d seeds", verdicts, runs)
	require.True(t, verdicts > 0 || runs < 15, "I35 not vacuous: no member was found slow")
}

// Groups on shared machines survey each other, and must still fall asleep.
func TestScenarioSlownessKeepsNoGroupAwake(t *testing.T) {
	slow.Test(t)
	slownessSeeds(t, sample(5), func(uint64) Config { return Config{SlowAfter: 5, Script: (*Cluster).hosts} })
}

// In this seed, a group falls asleep while its voter with the highest priority counts as slow.
func TestScenarioSleepingLeaderDoesNotWaitForASlowVoter(t *testing.T) {
	slow.Test(t)
	if f := Run(Config{Seed: 605286318, SlowAfter: 5, Script: (*Cluster).hosts}).Failure; f != nil {
		t.Error(f)
	}
}
