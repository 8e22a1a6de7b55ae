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
