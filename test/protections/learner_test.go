package protections

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func withoutPauses(o *node.Options) { handle.Open(o).Off.Pauses = true }

// lateLearner is a workload whose last member is a learner. The learner's state machine stalls at the beginning, as if it
// restored a snapshot.
type lateLearner struct {
	*workload
	// load is the share of the leader's time that the calls ask for, apart from an import.
	load float64
}

const learnerStall, learnerTraffic = 10 * second, 90 * second

func drawLateLearner(seed uint64) lateLearner {
	d := newDice(seed, forOverload)
	w := &workload{seed: seed, deployment: drawEqualMachines(d, kinds[seed%uint64(len(kinds))])}
	w.members = append(w.members, w.members[0])
	learner := &w.members[len(w.members)-1]
	learner.priority, learner.costFactor = 0, oneOf(d, 1, 1, 1, 2.0)
	voters := w.serving()[:len(w.serving())-1]
	v := lateLearner{w, oneOf(d, d.between(0.2, 0.7), d.between(1.2, 2), d.between(1.2, 2))}
	rate := d.between(10, 20)
	if i := newDice(seed, forImport); i.chance(0.25) {
		w.bulk = &bulkImport{via: oneOf(i, voters...), rows: 2000, cost: rounded(times(40*ms, 1/w.kind.runs()))}
		v.load = 0.1
	}
	w.traffic = traffic{lasts: learnerTraffic, rate: rate, via: oneOf(d, voters, voters[:1], voters[1:2]), spread: equalCosts,
		cost: rounded(times(second, v.load/rate/w.kind.runs())), deadline: oneOf(d, 2*second, 5*second, 10*second)}
	w.drawArrivals(d)
	return v
}

// run also returns when the learner has first applied what the leader had applied two seconds before, or 0 if it never has.
func (v lateLearner) run(t *testing.T, configure func(*node.Options)) (o *outcome, caughtUp time.Duration) {
	o = inBubble(t, func(t *testing.T) *outcome {
		g, last := start(t, v.seed, v.deployment, configure), len(v.members)-1
		leader, learner := g.running[0].node, g.running[last]
		_, err := leader.ChangePeers(t.Context(), node.Demote(g.peers[last].ID))
		require.NoError(t, err)
		learner.nextRunStall.Store(int64(learnerStall))
		o, began, leaders := &outcome{Calls: make([]result, len(v.calls))}, time.Now(), g.watchLeaders()
		var callers sync.WaitGroup
		callers.Go(func() {
			time.Sleep(learnerStall)
			for caughtUp == 0 && time.Since(began) < learnerTraffic-2*second {
				applied := leader.Status().Applied
				time.Sleep(2 * second)
				if learner.node.Status().Applied >= applied {
					caughtUp = time.Since(began)
				}
			}
		})
		if v.bulk != nil {
			callers.Go(func() { o.Rows, o.Disorder = v.bulk.play(g.running[v.bulk.via]) })
		}
		for i, c := range v.calls {
			time.Sleep(c.at - time.Since(began))
			callers.Go(func() { o.Calls[i] = c.play(g) })
		}
		callers.Wait()
		o.Leaders = leaders()
		return o
	})
	return o, caughtUp
}

// needsPauses reports whether the learner can catch up, but not by itself. A leader with trials runs each command twice, so its
// learner has time to spare.
func (v lateLearner) needsPauses() bool {
	return (v.load > 1 || v.bulk != nil) && v.members[len(v.members)-1].costFactor == 1 && !v.kind.hasTrials()
}

// Pauses for a learner cost the callers nothing, unless the group is saturated and the learner can catch up.
func TestLateLearners(t *testing.T) {
	slow.Test(t)
	eachSeed(t, seeds(0, 7, 13, 15, 20), func(t *testing.T, seed uint64, r *report) {
		v := drawLateLearner(seed)
		protected, caughtUp := v.run(t, byDefault)
		baseline, alone := v.run(t, withoutPauses)
		r.note("%v\nthe learner catches up after %v: %v\nwithout pauses, after %v: %v", v, caughtUp, protected, alone, baseline)
		served := func(o *outcome) int { return len(o.Calls) - countFailed(o.Calls) }
		require.Empty(t, protected.Leaders)
		require.Empty(t, protected.Disorder)
		require.Zero(t, countFailed(protected.Rows))
		if v.needsPauses() {
			require.NotZero(t, caughtUp, "the learner does not catch up")
			require.Greater(t, served(protected), served(baseline)/2)
			return
		}
		require.False(t, failsMoreOften(countFailed(protected.Calls), countFailed(baseline.Calls)), "calls fail")
		require.False(t, isSlower(mean(protected.Calls), mean(baseline.Calls), callMargin), "calls are slower")
	})
}
