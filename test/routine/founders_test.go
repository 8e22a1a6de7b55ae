package routine

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/test/internal/table"
)

// playSecondFounding stops a group that has grown from one member. It bootstraps that member again without its data, and restarts
// it without the option. It then calls f with that member, and with the others, which are down.
func playSecondFounding(t *testing.T, f func(s *site, lone *machine, others []*machine)) {
	for _, isHosted := range []bool{false, true} {
		bubble.Run(t, fmt.Sprint("hosted=", isHosted), func(t *testing.T) {
			s := newSite(t, 1)
			s.habits = habits{grownFromOne, plainIPs, firstList, isHosted}
			s.begin()
			kill(s.all...)
			lone := s.voters[0]
			lone.wipe()
			lone.start(node.BootstrapIfEmpty)
			require.NoError(t, eventually(lone.acceptsWrite))
			kill(lone)
			start(lone)
			require.NoError(t, eventually(lone.acceptsWrite))
			f(s, lone, s.voters[1:])
		})
	}
}

// acceptsWrite sends a write that the site does not record.
func (m *machine) acceptsWrite(ctx context.Context) error {
	_, err := m.Apply(ctx, table.EncodePlain(table.Item{Mark: "(second:0)"}))
	return err
}

func TestMistakenFounderStopsAfterTheOptionWasRemoved(t *testing.T) {
	slow.Test(t)
	playSecondFounding(t, func(s *site, lone *machine, others []*machine) {
		start(others...)
		mustServe(others...)
		time.Sleep(10 * time.Second)

		require.ErrorContains(s, within(10*time.Second, lone.acceptsWrite), "has stopped serving")
	})
}

func TestSurvivorDoesNotStopAGroupThatWasFoundedAnew(t *testing.T) {
	slow.Test(t)
	playSecondFounding(t, func(s *site, lone *machine, others []*machine) {
		start(others[0])
		time.Sleep(time.Minute)

		require.Contains(s, lone.Status().MismatchedPeers, others[0].id, "the survivor has asked for a vote")
		require.NoError(s, within(10*time.Second, lone.acceptsWrite))
	})
}
