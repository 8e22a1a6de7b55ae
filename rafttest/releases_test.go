package rafttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Two releases of a till. The second has dropped the command "open" and the field Euros.
type (
	till1 struct {
		Euros   int
		Drawers []int
	}
	till2 struct{ Drawers []int }
)

// upgradeTill tests a group of the first release, lets prepare run, and restarts all members with the second release.
func upgradeTill(t *testing.T, prepare, then func(*rafttest.Group)) (failure string) {
	first, second := typed.New[till1](typed.NoRollback()), typed.New[till2](typed.NoRollback())
	open := typed.Command(first, "open", func(s *till1, _ raft.Entry, n int) (int, error) {
		s.Drawers = make([]int, n)
		return n, nil
	})
	pay := typed.Command(first, "pay", func(s *till1, _ raft.Entry, i int) (int, error) {
		s.Drawers[i]++
		return s.Drawers[i], nil
	})
	// This command panics in a replay that lacks "open".
	typed.Command(second, "pay", func(s *till2, _ raft.Entry, i int) (int, error) {
		s.Drawers[i]++
		return s.Drawers[i], nil
	})
	release := first.NewMachine
	_, failure = testGroup(t, 3, func() fsm.StateMachine { return release() }, func(g *rafttest.Group) {
		g.Apply(open.Encode(2))
		g.Apply(pay.Encode(1))
		g.SameState()
		// Let the members record which release they run.
		time.Sleep(10 * time.Second)
		prepare(g)
		release = second.NewMachine
		for _, id := range tills {
			g.Restart(id)
			g.Leader()
		}
		then(g)
		g.Apply(pay.Encode(0))
	}, rafttest.WithStrictChecks())
	return failure
}

var tills = []raft.PeerID{"n1", "n2", "n3"}

func snapshotsOf(t *testing.T, ids ...raft.PeerID) func(*rafttest.Group) {
	return func(g *rafttest.Group) {
		for _, id := range ids {
			if _, err := g.Node(id).Snapshot(context.Background()); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestReleaseMayDropACommandAndAField(t *testing.T) {
	require.Empty(t, upgradeTill(t, snapshotsOf(t, tills...), (*rafttest.Group).SameState))
	require.Empty(t, upgradeTill(t, snapshotsOf(t, tills...), func(g *rafttest.Group) { g.Chaos(1, 2*time.Second) }))
}

func TestCommandThatIsDroppedTooEarlyIsFound(t *testing.T) {
	require.Contains(t, upgradeTill(t, snapshotsOf(t, "n1", "n2"), (*rafttest.Group).SameState), `there is no command "open"`)
}

func TestMembersAreComparedAfterACommandWasDropped(t *testing.T) {
	failure := upgradeTill(t, snapshotsOf(t, tills...), func(g *rafttest.Group) {
		g.SameState()
		g.Machine("n2").(bridge.Probe).TypedState().(*till2).Drawers[0] = 9
		g.SameState()
	})
	require.Contains(t, failure, "n2's state differs")
}
