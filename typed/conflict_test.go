package typed_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func (g *crew) requireConflict(i int, text string) {
	g.t.Helper()
	time.Sleep(5 * time.Second)
	require.ErrorIs(g.t, g.nodes[i].Err(), raft.ErrFormat)
	require.ErrorContains(g.t, g.nodes[i].Err(), text)
}

func TestConflictingCanaryStopsBeforeItAppliesOrReports(t *testing.T) {
	old := choreSource{declared: "Worker"}.build()
	for name, c := range map[string]struct {
		source choreSource
		says   string
	}{
		"another field":  {choreSource{declared: "Team"}, "index lookup"},
		"a condition":    {choreSource{declared: "Worker if set"}, "index lookup"},
		"a pointer":      {choreSource{declared: "Worker", types: 4}, "index lookup"},
		"reordered keys": {choreSource{types: 5}, `keys of "state.All"`},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := startCrew(t, old.NewMachine, 0)
			must(old.order(t.Context(), g.nodes[2], longerChoreOrder{ID: 1}, "1"))
			canary := c.source.build().NewMachine()

			g.start(func() fsm.StateMachine { return canary }, 2)

			g.requireConflict(2, c.says)
			require.Zero(t, bridge.MachineOf(canary).Runs())
			require.Len(t, g.nodes[0].Status().Configuration.Schemas, 1, "a leader of release 9 would refuse all commands")
			must(old.order(t.Context(), g.nodes[0], longerChoreOrder{ID: 2}, "2"))
			g.start(old.NewMachine, 2)
			g.requireSound()
		})
	}
}

// A cluster founds new groups while it has a canary.
func TestMajorityPrevailsInANewGroup(t *testing.T) {
	slow.Test(t)
	counter := func(opts ...typed.Option) (func() fsm.StateMachine, []byte) {
		app := typed.New[int](opts...)
		count := typed.Command(app, "count", func(n *int, _ raft.Entry, _ none) (int, error) { *n++; return *n, nil })
		return app.NewMachine, count.Encode(none{})
	}
	packed, count := counter()
	asJSON, _ := counter(typed.Codec(json.Marshal, json.Unmarshal))
	byMail := newRoster("Mail")
	for says, c := range map[string]struct {
		old, canary func() fsm.StateMachine
		command     []byte
	}{
		"index login": {byMail.NewMachine, newRoster("Nick").NewMachine, byMail.put.Encode(nil)},
		"typed.Codec": {packed, asJSON, count},
	} {
		for first := range 2 {
			bubble.Run(t, says, func(t *testing.T) {
				g := newCrew(t, 3, time.Millisecond)
				for i := range g.peers {
					g.peers[i].Priority = 10
				}
				g.peers[first].Priority = 100
				g.start(c.canary, 0)
				g.start(c.old, 1, 2)

				g.requireConflict(0, says)
				must(g.nodes[1].Apply(t.Context(), c.command))
				g.start(c.old, 0)
				g.requireSound()
			})
		}
	}
}

func TestIndexIsDeclaredAgainWithOtherFields(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		byMail, without, byNick := newRoster("Mail"), newRoster(""), newRoster("Nick")
		g := startCrew(t, byMail.NewMachine, time.Millisecond)
		require.NoError(t, byMail.give(t, g.nodes[0], "ann", "a@"))
		g.stop(2)
		for _, release := range []rosterApp{without, byNick} {
			g.start(release.NewMachine, 0, 1)
			g.lead(0)
			require.NoError(t, release.give(t, g.nodes[0], "bob", "b@"))
		}

		// The log of this member ends with the first definition.
		g.start(byNick.NewMachine, 2)

		g.requireSound()
	})
}

func TestLeadingCanaryDoesNotEnforceAUniqueIndexOnItsNewField(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		old := choreSource{}.build()
		g := startCrew(t, old.NewMachine, 0)
		g.start(choreSource{types: 2, unique: "Alias"}.build().NewMachine, 2)
		g.lead(2)

		for id, key := range []string{"a", "b"} {
			_, err := old.order(t.Context(), g.nodes[0], longerChoreOrder{ID: id + 1}, key)
			require.NoError(t, err)
		}
	})
}
