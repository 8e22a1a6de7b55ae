package replica

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSumOfAHistogramDoesNotOverflow(t *testing.T) {
	var member, host histogram
	member.add(1500*time.Nanosecond, 3)
	require.Equal(t, 4500*time.Nanosecond, member.load().Sum)

	// 10,000 commands are always pending, for 30 days.
	const seconds = 30 * 24 * 3600 * 10_000.0
	for range 30 * 24 {
		member.add(time.Hour, 10_000)
	}
	require.InDelta(t, seconds, member.load().Seconds, 0.001)
	require.Equal(t, time.Duration(math.MaxInt64), member.load().Sum)

	host.include(&member)
	host.include(&member)
	require.InDelta(t, 2*seconds, host.load().Seconds, 0.001)
}
