package snapshotter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/snapshot"
)

// saveBeside saves for a minute beside a log whose syncs take 1 ms, or 20 ms if more than capacity
// bytes per second were written before. It returns the rate, and the share of slow syncs.
func saveBeside(capacity float64) (rate, slow float64) {
	const step, steps, piece = 100 * time.Millisecond, 600, 256 << 10
	p, now := newSavePacer(), time.Unix(0, 0)
	p.observe(now, time.Millisecond)
	for range steps {
		bytes, took := 0.0, time.Millisecond
		for end := now.Add(step); now.Before(end); bytes += piece {
			now = now.Add(p.pause(now, piece, false))
		}
		if bytes/step.Seconds() > capacity {
			took, slow = 20*time.Millisecond, slow+1.0/steps
		}
		p.observe(now, took)
		rate += bytes / 60
	}
	return rate, slow
}

func TestPacerAdaptsRateToDiskSpeed(t *testing.T) {
	for _, capacity := range []float64{50e6, 200e6, 500e6} {
		rate, slow := saveBeside(capacity)
		require.InDelta(t, 0.85, rate/capacity, 0.15, "at %v", capacity)
		require.Less(t, slow, 0.1, "at %v", capacity)
	}
	rate, _ := saveBeside(0)
	require.InEpsilon(t, minRate, rate, 0.05, "it never stops")
}

func TestSavePausesOnlyWhileItKeepsUpWithTheLog(t *testing.T) {
	const size = 3 << 20
	const paced = (size-unpacedBytes)*time.Second/firstRate - paceSlack
	for name, test := range map[string]struct {
		policy snapshot.Policy
		during func(*replica)
		pauses time.Duration
	}{
		"a slow log":  {during: func(r *replica) { r.Applied(9, 1000) }, pauses: paced},
		"a fast log":  {during: func(r *replica) { r.Applied(9, size) }},
		"no writes":   {during: func(*replica) { <-time.After(quietAfter) }},
		"a full disk": {during: (*replica).Save},
		"a trial":     {during: func(r *replica) { r.trials.saving.Store(true) }},
		"the next is due by bytes": {
			policy: snapshot.Policy{Bytes: 500}, during: func(r *replica) { r.Applied(9, 1000) }},
		"the next is due by entries": {
			policy: snapshot.Policy{Entries: 5}, during: func(r *replica) { r.Applied(9, 1000) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, 0)
			var r *replica
			var begun time.Time
			r = h.start(func(ctx context.Context, w fsm.SnapshotWriter) error {
				h.LogSynced(time.Millisecond)
				test.during(r)
				begun = time.Now()
				return stateOf(size)(ctx, w)
			}, test.policy)
			r.timeSave(t)
			require.Equal(t, test.pauses, time.Since(begun), name)
		})
	}
}
