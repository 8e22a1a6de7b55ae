package snapshotter

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/snapshot"
)

// watchedLog is the log of a host whose saves run at full speed during a lull.
type watchedLog struct {
	*host
	isWriting atomic.Bool
}

func newWatchedLog(t *testing.T) *watchedLog {
	l := &watchedLog{host: newHost(t, 0)}
	l.WatchLog(l.isWriting.Load)
	return l
}

// write waits for the given gap, and then writes for the given time. It reports whether a save was unpaced when the write began.
func (l *watchedLog) write(gap, took time.Duration) (metFullSpeed bool) {
	time.Sleep(gap)
	metFullSpeed = l.logIsIdle()
	l.isWriting.Store(true)
	time.Sleep(took)
	l.LogSynced(took)
	l.isWriting.Store(false)
	return metFullSpeed
}

func (l *watchedLog) writeSteadily(writes int, gap time.Duration) {
	for range writes {
		l.write(gap, time.Millisecond)
	}
}

// timeUntilIdle returns how long saves stay paced from now on.
func (l *watchedLog) timeUntilIdle() time.Duration {
	begun := time.Now()
	for !l.logIsIdle() {
		time.Sleep(time.Millisecond)
	}
	return time.Since(begun)
}

func TestLullBeginsAfterTwiceTheLongestRecentGap(t *testing.T) {
	for name, test := range map[string]struct {
		writes    int
		gap, want time.Duration
	}{
		"steady writes":           {lullSamples + 1, time.Millisecond, minLull},
		"sparse writes":           {lullSamples + 1, 99 * time.Millisecond, 200 * time.Millisecond},
		"very sparse writes":      {lullSamples + 1, 800 * time.Millisecond, quietAfter},
		"too few writes to judge": {lullSamples, time.Millisecond, quietAfter},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			l := newWatchedLog(t)
			l.writeSteadily(test.writes, test.gap)
			require.Equal(t, test.want, l.timeUntilIdle())
		})
	}
}

func TestFewerThanOneInAHundredWritesEndALull(t *testing.T) {
	const writes = 3000
	random := func(mean time.Duration) func(*rand.Rand, int) time.Duration {
		return func(r *rand.Rand, _ int) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
	}
	bursts := func(size int) func(*rand.Rand, int) time.Duration {
		return func(_ *rand.Rand, i int) time.Duration {
			if i%size == 0 {
				return 500 * time.Millisecond
			}
			return 0
		}
	}
	for name, test := range map[string]struct {
		gap  func(r *rand.Rand, write int) time.Duration
		want int
	}{
		"steady":                  {gap: func(*rand.Rand, int) time.Duration { return time.Millisecond }},
		"dense and random":        {gap: random(2 * time.Millisecond)},
		"sparse and random":       {gap: random(50 * time.Millisecond)},
		"short bursts":            {gap: bursts(10)},
		"the longest bursts kept": {gap: bursts(lullSamples)},
		"the worst bursts":        {gap: bursts(lullSamples + 1), want: writes / (lullSamples + 1)},
		"long bursts":             {gap: bursts(1000), want: 2},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			l, r, met := newWatchedLog(t), rand.New(rand.NewPCG(1, 1)), 0
			l.write(0, time.Millisecond)
			for i := 1; i < writes; i++ {
				if l.write(test.gap(r, i), time.Millisecond) {
					met++
				}
			}
			require.Equal(t, test.want, met)
			require.Less(t, met, writes/100)
		})
	}
}

func TestSlowWriteIsNoLull(t *testing.T) {
	bubble.Run(t, "", func(t *testing.T) {
		l := newWatchedLog(t)
		l.writeSteadily(2*lullSamples, time.Millisecond)
		pass(minLull)
		require.True(t, l.logIsIdle())

		l.isWriting.Store(true)
		require.Equal(t, quietAfter-minLull, l.timeUntilIdle(), "the pace returns as soon as a write is queued")
	})
}

func TestTransfersStayPacedDuringALull(t *testing.T) {
	bubble.Run(t, "", func(t *testing.T) {
		l := newWatchedLog(t)
		for range 2 * lullSamples {
			l.write(time.Millisecond, time.Millisecond)
			l.Committed(time.Now(), time.Millisecond)
		}
		pass(quietAfter / 2)
		require.True(t, l.logIsIdle())
		require.False(t, l.sendPacer.idle(time.Now()))
		require.False(t, l.receivePacer.idle(time.Now()))
	})
}

// The group that saves applies nothing, so the writes are those of the Host's other groups.
func TestSaveIsPacedOnlyWhileOtherGroupsWrite(t *testing.T) {
	const size = 9 << 20
	const paced = (size - unpacedBytes) * time.Second / firstRate
	for name, test := range map[string]struct {
		writesBeside int
		want         time.Duration
	}{
		"they have just stopped": {0, minLull},
		"they stop midway":       {20, 40*time.Millisecond + minLull},
		"they go on":             {100, paced},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			l := newWatchedLog(t)
			l.writeSteadily(2*lullSamples, time.Millisecond)
			ended := make(chan struct{})
			r := l.start(func(ctx context.Context, w fsm.SnapshotWriter) error {
				go func() {
					defer close(ended)
					l.writeSteadily(test.writesBeside, time.Millisecond)
				}()
				return stateOf(size)(ctx, w)
			}, snapshot.Policy{})
			require.InDelta(t, test.want, r.timeSave(t), float64(5*time.Millisecond))
			<-ended
		})
	}
}
