package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The group sleeps while the move is noted, and again when it is over.
func TestMovedReplicaOfASleepingGroupGetsANewIncarnation(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		stays, moves := r.boxes[0].node("g"), r.boxes[2]
		time.Sleep(10 * time.Second)
		before := stays.Status().Configuration
		moves.halt()
		require.NoError(t, moves.options.Transport.Close())
		time.Sleep(10 * time.Second)
		_, err := stays.ChangePeers(r.within(time.Minute), SetAddr("h2", "h2:2"))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.True(t, stays.Status().Sleeping)
		require.Len(t, stays.Status().Configuration.Moved, 1)

		moves.options.Transport = r.net.Transport("h2:2")
		moves.reopen()
		time.Sleep(time.Minute)
		after := stays.Status()
		require.True(t, after.Sleeping)
		require.Empty(t, after.Configuration.Moved)
		require.NotZero(t, after.Configuration.Incarnation("h2"))
		require.False(t, after.Configuration.Counts("h2", before.Incarnation("h2")))
	})
}
