//go:build unix

package gauge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProcessorUseGrows(t *testing.T) {
	before := Processor()
	require.Positive(t, before.Cores)
	require.Eventually(t, func() bool { return Processor().Time > before.Time && Processor().Waits > before.Waits }, time.Minute, time.Millisecond)
}

func TestProcessorUseIsUnknownInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { require.Zero(t, Processor()) })
}
