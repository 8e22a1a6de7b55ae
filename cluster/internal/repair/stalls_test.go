package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
)

func TestAMoveWaitsLongerForEachStalledTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStalls(time.Minute)
		for position := range int64(3) {
			require.False(t, s.IsOverdue("g", "a", position), "a slow target makes progress")
			time.Sleep(time.Hour)
		}
		require.False(t, s.IsOverdue("g", "a", 3))
		time.Sleep(time.Minute - time.Second)
		require.False(t, s.IsOverdue("g", "a", 3))
		time.Sleep(time.Second)
		require.True(t, s.IsOverdue("g", "a", 3))

		s.GiveUp("g", "a")
		require.False(t, s.IsOverdue("g", "b", 0))
		time.Sleep(15 * time.Minute)
		s.keepPlanned(balance.Plan{Steps: []balance.Step{{Kind: balance.StepMove, Group: "g"}, {Kind: balance.StepDelete, Group: "g"}}})
		s.keepPlanned(balance.Plan{Skipped: []balance.Skip{{Group: "g"}}})
		require.False(t, s.IsOverdue("g", "b", 0), "the second target is kept for longer")
		time.Sleep(time.Minute)
		require.True(t, s.IsOverdue("g", "b", 0))

		s.keepPlanned(balance.Plan{})
		require.Empty(t, s.groups)
	})
}
