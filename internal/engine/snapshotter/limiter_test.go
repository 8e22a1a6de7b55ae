package snapshotter

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// transferBeside transfers chunks for a minute over a link of 1 GB/s, under a member's and a Host's limit. In each window
// a write takes 1 ms, or 20 ms if the transfer exceeds capacity. One write in twenty is slow by chance. With a negative
// capacity there are no writes. transferBeside returns the rate, and the share of windows that exceeded capacity.
func transferBeside(seed uint64, capacity float64, member, host int64) (rate, exceeded float64) {
	const windows, chunk = 600, 1 << 20
	p, chance := newTransferPacer(), rand.New(rand.NewPCG(seed, 1))
	own, all, begun := newLimiter(p, member), newLimiter(p, host), time.Now()
	now, took, total := begun, time.Millisecond, 0.0
	for range windows {
		if capacity >= 0 {
			p.observe(now, took)
		}
		start, bytes := now, 0.0
		for ; now.Sub(start) < paceWindow; bytes += chunk {
			now = now.Add(max(own.reserve(now, chunk).DelayFrom(now), all.reserve(now, chunk).DelayFrom(now), chunk*time.Nanosecond))
		}
		took, total = time.Millisecond, total+bytes
		if bytes/now.Sub(start).Seconds() > capacity {
			took, exceeded = 20*time.Millisecond, exceeded+1.0/windows
		} else if chance.IntN(20) == 0 {
			took = 20 * time.Millisecond
		}
	}
	return total / now.Sub(begun).Seconds(), exceeded
}

func TestDefaultTransferRateFindsTheSpareCapacity(t *testing.T) {
	for seed := range uint64(5) {
		for _, capacity := range []float64{30e6, 100e6, 300e6} {
			rate, exceeded := transferBeside(seed, capacity, 0, 0)
			require.InDelta(t, 0.85, rate/capacity, 0.15, "seed %d at %v", seed, capacity)
			require.Less(t, exceeded, 0.25, "seed %d at %v", seed, capacity)
		}
	}
}

func TestTransferRateStaysWithinItsBounds(t *testing.T) {
	const link, noWrites = 1e9, -1
	for name, c := range map[string]struct {
		capacity     float64
		member, host int64
		want         float64
	}{
		"without writes, the default is no limit":     {noWrites, 0, 0, link},
		"beside slow writes, the default has a floor": {0, 0, 0, minTransferRate},
		"a member's rate holds without writes":        {noWrites, 16 << 20, 0, 16 << 20},
		"a Host's rate holds beside fast writes":      {link, 0, 4 << 20, 4 << 20},
		"a set rate does not yield to slow writes":    {0, 100e6, -1, 100e6},
		"a removed limit does not yield either":       {0, -1, -1, link},
	} {
		rate, _ := transferBeside(1, c.capacity, c.member, c.host)
		require.InEpsilon(t, c.want, rate, 0.05, name)
	}
}

// throttledRate returns the rate after a throttled transfer of five seconds, during which every write takes the given time.
func throttledRate(p *pacer, now time.Time, took time.Duration) float64 {
	for range 5 * time.Second / paceWindow {
		now = now.Add(paceWindow)
		p.transferred(true)
		p.observe(now, took)
	}
	return p.rate
}

func TestTransferThatBeginsBeforeTheFirstWriteSpeedsUp(t *testing.T) {
	require.Greater(t, throttledRate(newTransferPacer(), time.Now(), time.Millisecond), float64(firstRate))
}

func TestTransferYieldsOnlyToThreeTimesTheUsualLatency(t *testing.T) {
	rateAt := func(took time.Duration) float64 {
		p, now := newTransferPacer(), time.Now()
		p.observe(now, 2*time.Millisecond)
		return throttledRate(p, now, took)
	}
	require.Greater(t, rateAt(5*time.Millisecond), float64(firstRate))
	require.EqualValues(t, minTransferRate, rateAt(7*time.Millisecond))
}
