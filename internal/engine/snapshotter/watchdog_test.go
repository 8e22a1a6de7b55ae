package snapshotter

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWaitForASlotIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dog, slots := NewWatchdog(t.Context(), slog.New(slog.DiscardHandler)), &budget{free: 1}
		other, own := claim{budget: slots}, claim{budget: slots, watch: dog.Watch("saving", nil)}
		require.NoError(t, other.hold(t.Context(), untilReleased))
		go func() { assert.NoError(t, own.hold(t.Context(), untilReleased)) }()

		time.Sleep(time.Hour)
		require.Empty(t, dog.Stalls())

		other.release()
		synctest.Wait()
		time.Sleep(stallAfter - time.Second)
		require.Empty(t, dog.Stalls(), "the time counts from the end of the wait")
		time.Sleep(time.Second)
		require.Equal(t, []string{"saving has read or written no byte for 3m0s"}, dog.Stalls())

		own.watch.End()
		require.Empty(t, dog.Stalls())
		require.False(t, own.watch.timer.Stop(), "an idle member has no timer")
	})
}

func TestWaitForARateLimitIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dog := NewWatchdog(t.Context(), slog.New(slog.DiscardHandler))
		watch := dog.Watch("installing", nil)
		defer watch.End()

		watch.excuse(time.Hour)
		watch.moved.Add(1)

		time.Sleep(time.Hour + stallAfter - time.Second)
		require.Empty(t, dog.Stalls())
		time.Sleep(time.Second)
		require.Len(t, dog.Stalls(), 1)
	})
}
