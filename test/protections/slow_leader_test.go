package protections

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

// slowness is everything that a seed decides about a group whose leader turns slow. Each caller waits for one answer before
// it pauses and calls again, so slower answers lower the rate.
type slowness struct {
	seed uint64
	deployment
	part        slowPart
	trouble     trouble
	callers     int
	pause, cost time.Duration
	// followsLeader makes the callers use the leader, as package client does. Otherwise they use the healthy members.
	followsLeader bool
}

type slowPart string

const (
	slowLinks   slowPart = "links"
	lossyLinks  slowPart = "lost packets"
	slowEntries slowPart = "entries"
	slowCommits slowPart = "commits of batches"
	slowTrials  slowPart = "Atomic"
	slowDisk    slowPart = "disk"
)

var slowParts = []slowPart{slowLinks, lossyLinks, slowEntries, slowCommits, slowTrials, slowDisk}

const (
	// healthyTime is how long the callers run before the leader turns slow.
	healthyTime = 3 * second
	// recoveryTime is when the callers must have minRateShare of their rate after a transfer by hand, measured over the
	// last measuredTime.
	recoveryTime, measuredTime = 45 * second, 10 * second
	minRateShare               = 0.8
	// byHandTime is how long the run with a transfer by hand lasts.
	byHandTime = 5*second + measuredTime
	// The test reports when the rate over rateWindow first reaches aimedRateShare.
	rateWindow, aimedRateShare = 2 * second, 0.9
)

func drawSlowness(seed uint64) *slowness {
	d := newDice(seed, forSlowness)
	s := &slowness{seed: seed, part: slowParts[seed%uint64(len(slowParts))]}
	k := oneOf(d, kinds...)
	s.callers, s.pause = int(d.scale(2, 7)), d.duration(50*ms, 150*ms)
	switch s.part {
	case slowLinks:
		s.trouble.perMessage = d.duration(20*ms, 100*ms)
	case lossyLinks:
		s.trouble.lossRate = d.between(0.02, 0.1)
	case slowEntries:
		k, s.trouble.perEntry = oneOf(d, plainKind, batchKind, typedKind), d.duration(10*ms, 60*ms)
	case slowCommits:
		// With many callers, the slow member's batches grow, and its time for an entry looks normal.
		k, s.trouble.perCommit = oneOf(d, batchKind, durableKind), d.duration(30*ms, 400*ms)
		s.callers *= oneOf(d, 1, 4)
	case slowTrials:
		k, s.trouble.perEntry = oneOf(d, atomicKind, isolatedKind), d.duration(3*ms, 30*ms)
		s.pause = min(s.pause, 2*time.Duration(s.callers)*s.trouble.perEntry+10*ms)
	case slowDisk:
		s.trouble.perSync = d.duration(30*ms, 1500*ms)
	}
	s.deployment = drawEqualMachines(d, k)
	for i := range s.members {
		s.members[i].commit = min(s.members[i].commit, s.trouble.perCommit/10+2*ms)
	}
	s.cost = d.duration(20*us, 500*us)
	// The other members don't wait for the leader's state machine, except for trials.
	s.followsLeader = d.chance(0.5) || s.part == slowEntries || s.part == slowCommits
	return s
}

// answer is the result of a call that has ended at a time, counted from the beginning of the slowness.
type answer struct {
	at time.Duration
	result
}

type answers []answer

// play makes the first member slow, calls operate, and lets the callers run for the given time.
func (s *slowness) play(t *testing.T, lasts time.Duration, configure func(*node.Options), operate func(*group)) (all answers, leaders []string) {
	g := start(t, s.seed, s.deployment, configure)
	slowAt, healthy := time.Now().Add(healthyTime), g.serving()[1:]
	var mu sync.Mutex
	var callers sync.WaitGroup
	for i := range s.callers {
		callers.Go(func() {
			via := healthy[i%len(healthy)]
			if s.followsLeader {
				via = theLeader
			}
			d := newDice(s.seed, forCallers+uint64(i))
			for time.Since(slowAt) < lasts {
				time.Sleep(times(s.pause, d.between(0.5, 1.5)))
				r := call{via: via, command: command{Cost: s.cost}, deadline: 10 * second}.play(g)
				mu.Lock()
				all = append(all, answer{time.Since(slowAt), r})
				mu.Unlock()
			}
		})
	}
	time.Sleep(healthyTime)
	stop := g.watchLeaders()
	g.running[0].current.Store(&s.trouble)
	operate(g)
	callers.Wait()
	return all, stop()
}

// transferByHand is what an operator would do. The operator also removes the slow member's priority.
func (s *slowness) transferByHand(t *testing.T) answers {
	byHand := *s
	byHand.members = slices.Clone(s.members)
	byHand.members[0].priority, byHand.members[1].priority = 0, 0
	all, _ := byHand.play(t, byHandTime, withoutHandover, func(g *group) {
		// With lost packets, a transfer may time out.
		for tries := 0; g.running[1].node.Status().Role != node.Leader; tries++ {
			_, err := g.running[1].node.TransferLeadership(t.Context(), g.peers[1].ID)
			require.Less(t, tries, 4, "the transfer by hand fails: %v", err)
		}
	})
	return all
}

// during returns the results of the calls that have ended in the given time before end.
func (a answers) during(length, end time.Duration) (results []result) {
	for _, one := range a {
		if end-length <= one.at && one.at < end {
			results = append(results, one.result)
		}
	}
	return results
}

func (a answers) rate(length, end time.Duration) float64 {
	results := a.during(length, end)
	return float64(len(results)-countFailed(results)) / length.Seconds()
}

// timeToRate returns the beginning of the first window with the given rate, or recoveryTime if there is none.
func (a answers) timeToRate(rate float64) time.Duration {
	for from := time.Duration(0); from+rateWindow <= recoveryTime; from += 250 * ms {
		if a.rate(rateWindow, from+rateWindow) >= rate {
			return from
		}
	}
	return recoveryTime
}

// leaderLosesPackets is a seed that finds a planted defect, like revealingSeeds.
const leaderLosesPackets = 7

func TestSlowLeaders(t *testing.T) {
	slow.Test(t)
	var mu sync.Mutex
	recoveries := map[slowPart][]time.Duration{}
	t.Cleanup(func() {
		for _, part := range slices.Sorted(maps.Keys(recoveries)) {
			if took := slices.Sorted(slices.Values(recoveries[part])); isVerbose() {
				t.Logf("%s: the time to %v of the rate has a median of %v, and is at most %v, in %d seeds that had lost more",
					part, aimedRateShare, took[len(took)/2], took[len(took)-1], len(took))
			}
		}
	})
	eachSeed(t, seeds(uint64(len(slowParts)), leaderLosesPackets), func(t *testing.T, seed uint64, r *report) {
		s := drawSlowness(seed)
		var leaders []string
		automatic := inBubble(t, func(t *testing.T) (all answers) {
			all, leaders = s.play(t, recoveryTime, byDefault, func(*group) {})
			return all
		})
		byHand := inBubble(t, s.transferByHand)

		rate, usualRate := automatic.rate(measuredTime, recoveryTime), byHand.rate(measuredTime, byHandTime)
		took, usual := mean(automatic.during(measuredTime, recoveryTime)), mean(byHand.during(measuredTime, byHandTime))
		recovery := automatic.timeToRate(aimedRateShare * usualRate)
		r.note("%v\nin the end, %.0f calls a second take %v; %v of the rate after %v; new leaders: %v\nby hand, %.0f calls a second take %v",
			s, rate, rounded(took), aimedRateShare, recovery, leaders, usualRate, rounded(usual))
		comparison := fmt.Sprintf("a transfer by hand (%s)", s.part)
		if rate < minRateShare*usualRate {
			r.find(comparison, fmt.Sprintf("callers have %.2f of the rate", rate/usualRate))
		}
		if isSlower(took, usual, callMargin) {
			r.find(comparison, fmt.Sprintf("calls are slower: the mean is %v instead of %v", rounded(took), rounded(usual)))
		}
		if failed := countFailed(automatic.during(measuredTime, recoveryTime)); failed > countFailed(byHand.during(measuredTime, byHandTime)) {
			r.find(comparison, fmt.Sprintf("calls fail: %d in the last %v", failed, measuredTime))
		}
		if recovery > 0 {
			mu.Lock()
			defer mu.Unlock()
			recoveries[s.part] = append(recoveries[s.part], recovery)
		}
	})
}

func (s *slowness) String() string {
	t := s.trouble
	severity := fmt.Sprint(t.perMessage+t.perEntry+t.perCommit+t.perSync, " more")
	if t.lossRate > 0 {
		severity = fmt.Sprintf("%.1f%% cause a timeout", 100*t.lossRate)
	}
	return fmt.Sprintf("%v\n  %d callers pause for %v, and a write costs %v; they follow the leader: %v\n  n1 turns slow (%s): %s",
		s.deployment, s.callers, s.pause, s.cost, s.followsLeader, s.part, severity)
}
