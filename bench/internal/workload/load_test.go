package workload

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func applySlowly([]byte) error {
	time.Sleep(300 * time.Millisecond)
	return nil
}

func TestMeasurementOutlastsAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Start(Options{Apply: applySlowly, Cell: Cell{Kind: KindWrite, Bytes: 8, Clients: 2}})
		time.Sleep(time.Millisecond)
		s, err := l.Measure(50 * time.Millisecond)
		require.NoError(t, err)
		require.Positive(t, s.OpsPerSecond)
		require.InEpsilon(t, 300_000, s.P50, 0.05)
	})
}

func TestAFixedRateCountsTheRequestsThatAStallDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := time.Now().Add(time.Second)
		stalled := func([]byte) error {
			time.Sleep(time.Until(resume))
			return nil
		}
		l := Start(Options{Apply: stalled, Cell: Writes(8, 2), Every: 20 * time.Millisecond})

		s, err := l.Measure(1500 * time.Millisecond)

		require.NoError(t, err)
		require.InEpsilon(t, 100, s.OpsPerSecond, 0.02)
		// The stall has delayed 100 of the 150 requests, by up to a second.
		require.InEpsilon(t, 250_000, s.P50, 0.1)
	})
}
