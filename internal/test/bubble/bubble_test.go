package bubble

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInside(t *testing.T) {
	require.False(t, Inside())
	Run(t, "bubble", func(t *testing.T) {
		time.Sleep(365 * 24 * time.Hour)
		require.True(t, Inside())
	})
}

// With synctest.Test in place of Test, this can crash under the race detector.
func TestManyTimersAreDueAtOnce(t *testing.T) {
	const rounds = 20_000
	before := runtime.GOMAXPROCS(0)
	Test(t, func(t *testing.T) {
		if raceDetector {
			require.Equal(t, 1, runtime.GOMAXPROCS(0))
		}
		start := time.Now()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range rounds {
					timer := time.NewTimer(time.Millisecond)
					time.Sleep(time.Millisecond)
					<-timer.C
				}
			})
		}
		wg.Wait()
		require.Equal(t, rounds*time.Millisecond, time.Since(start))
	})
	require.Equal(t, before, runtime.GOMAXPROCS(0))
}
