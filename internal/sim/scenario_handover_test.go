package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// These scenarios judge a handover by what the callers gain.

const callersGain = "I112 a handover serves the callers"

// handoverConfig describes a group whose batches are not limited to a few entries.
func handoverConfig(seed uint64, script func(*slowRun)) Config {
	cfg := slowConfig(seed, script)
	cfg.Swarm.Keys = 200 // the check of linearizability would take long for a backlog of writes to one key
	cfg.Swarm.Limits = calm(1).Limits
	cfg.Swarm.Limits.ElectionTimeout, cfg.Swarm.Limits.HeartbeatInterval = cfg.Swarm.Election, cfg.Swarm.Heartbeat
	cfg.Swarm.Limits.Replication.BatchBytes, cfg.Swarm.Limits.Replication.WindowMessages = 1<<20, 256
	return cfg
}

func handoverSeeds(t *testing.T, n int, script func(*slowRun)) {
	slownessSeeds(t, max(sample(n), 2), func(seed uint64) Config { return handoverConfig(seed, script) })
}

// trueClockSeeds is handoverSeeds for a script that demands a handover, or a return, within a time. Members compare
// durations that different clocks have measured, so docs/GUARANTEES.md promises those times only for true clocks.
func trueClockSeeds(t *testing.T, n int, script func(*slowRun)) {
	slownessSeeds(t, max(sample(n), 2), func(seed uint64) Config {
		cfg := handoverConfig(seed, script)
		cfg.TrueClocks = true
		return cfg
	})
}

// arrivals writes through the given members at random times, with the given mean gap.
func (r *slowRun) arrivals(d, gap time.Duration, through ...*member) {
	for end := r.now + d; r.now < end; r.elapse(r.draw.Wait(gap)) {
		r.write(nil, through[r.draw.Pick(len(through))], r.draw.Pick(r.swarm.Keys), checkers.CommandHead, 1, 1)
	}
}

// checkGivesWay demands that the first leader hands over within d, and then stays a follower that is named as slow.
func (r *slowRun) checkGivesWay(d, gap time.Duration) {
	others := r.but(r.first)
	for end := r.now + d; r.first.Status.Role == core.Leader; r.arrivals(time.Second, gap, others...) {
		r.check(r.now < end, recoversPace, "the slow member still leads after %v", d)
	}
	r.arrivals(20*time.Second, gap, others...)
	r.checkTransfers(1, "beside a machine that is still slow")
	r.check(slices.Equal(r.named(), []raft.PeerID{r.first.ID}), truthfulVerdict, "%s is slow, but it names %v", r.first.ID, r.named())
}

func TestScenarioSlownessOfLossyLinks(t *testing.T) {
	slow.Test(t)
	handoverSeeds(t, 5, func(r *slowRun) {
		r.first.loss = swarm.Spread(r.draw.Unit(), 0.03, 0.15)
		r.checkGivesWay(45*time.Second, slowStep)
		r.first.loss = 0
	})
}

// The healthy databases are busy for most of the time, so the slow one has about their time for an entry.
func TestScenarioSlownessOfCommits(t *testing.T) {
	slow.Test(t)
	handoverSeeds(t, 2, func(r *slowRun) {
		const gap = 15 * time.Millisecond
		for _, m := range r.members {
			m.batchTime = gap
		}
		r.arrivals(8*time.Second, gap, r.members...)
		r.checkTransfers(0, "among equal databases")
		r.first.batchTime = r.draw.Between(8*gap, 25*gap)
		r.checkGivesWay(12*time.Second, gap)
	})
}

// moveApart makes the other voters far from the first leader, and twice as far from each other.
func (r *slowRun) moveApart(oneWay time.Duration) {
	for _, m := range r.but(r.first) {
		m.linkTime = oneWay
	}
	for _, m := range r.members { // no member has known the others nearer
		m.crash(false, 0)
	}
	r.elapse(5 * time.Second)
	r.askTransfer(r.elect(), r.first.ID)
	r.load(8*time.Second, nil)
	r.term = r.first.Status.Term
}

// All callers are at the leader, whose state machine is much slower than those of the far voters.
func TestScenarioSlownessIsWeighedAgainstDistance(t *testing.T) {
	slow.Test(t)
	trueClockSeeds(t, 5, func(r *slowRun) {
		r.moveApart(r.draw.Between(15*time.Millisecond, 40*time.Millisecond))
		r.first.entryTime = r.draw.Between(6*time.Millisecond, 12*time.Millisecond)
		if r.favored { // only the callers' longer way outweighs this
			r.first.entryTime = r.but(r.first)[0].linkTime * 3 / 2
		}
		r.arrivals(15*time.Second, 5*slowStep, r.first)
		r.check(r.elect().Status.Term == r.term, callersGain, "the leadership has moved far away, to save %v", r.first.entryTime)

		// A backlog outweighs the distance, but only while it lasts.
		for end := r.now + 15*time.Second; r.first.Status.Role == core.Leader; r.arrivals(slowStep, r.first.entryTime*2/3, r.first) {
			r.check(r.now < end, recoversPace, "a leader that falls behind has not handed over")
		}
		r.arrivals(12*time.Second, slowStep, r.first)
		r.check(r.elect() == r.first, callersGain, "the callers are left with a far leader")
		r.arrivals(8*time.Second, r.first.entryTime*9/10, r.first)
		r.checkTransfers(2, "although the first handover had to be undone")
	})
}

// The favored leader turns slow again and again. Its callers stay with it, and so gain nothing from another leader.
func TestScenarioSlownessOfTheCallersOwnMember(t *testing.T) {
	slow.Test(t)
	handoverSeeds(t, 2, func(r *slowRun) {
		r.favor(r.first)
		for range 2 {
			r.first.entryTime = r.draw.Between(20*time.Millisecond, 60*time.Millisecond)
			r.arrivals(25*time.Second, slowStep, r.first)
			r.first.entryTime = 0
			r.arrivals(25*time.Second, slowStep, r.first)
		}
		r.checkTransfers(2, "although the first handover has not helped")
	})
}

// After each pause, a job slows the leader until it is done, or until the leadership ends. Later the leader really declines.
func TestScenarioSlownessOfALeadersJob(t *testing.T) {
	slow.Test(t)
	trueClockSeeds(t, 2, func(r *slowRun) {
		delay := r.draw.Between(25*time.Millisecond, 80*time.Millisecond)
		slowLeader := func(d time.Duration) (stayed bool) {
			leader := r.elect()
			leader.slowDown(speed.Machine, delay)
			defer leader.slowDown(speed.Machine, 0)
			for end := r.now + d; r.now < end && leader.Status.Role == core.Leader; {
				r.load(slowStep, nil)
			}
			return leader.Status.Role == core.Leader
		}
		pause := r.draw.Between(8*time.Second, 25*time.Second)
		for job := range 4 {
			began := r.now
			stayed := slowLeader(15 * time.Second)
			// A priority may take the leadership back before a whole measurement has covered the job. That is no handover, and
			// the job must then finish on that member.
			if !stayed && r.now-began < 2*time.Second && r.favored && r.elect() == r.first {
				stayed = slowLeader(15 * time.Second)
			}
			r.check(stayed || job == 0, callersGain, "job %d is canceled, although the first handover has not helped", job)
			r.load(pause, nil)
		}
		r.check(!slowLeader(75*time.Second), recoversPace, "a leader that stays slow has not handed over")
	})
}
