package typed_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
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
		"another field":      {choreSource{declared: "Team"}, "index lookup"},
		"a condition":        {choreSource{declared: "Worker if set"}, "index lookup"},
		"a pointer":          {choreSource{declared: "Worker", types: 4}, "index lookup"},
		"a retyped argument": {choreSource{declared: "Worker", retypedOrder: true}, `argument of "order"`},
		"reordered keys":     {choreSource{types: 5}, `keys of "state.All"`},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := startCrew(t, old.NewMachine, 0)
			must(old.order(t.Context(), g.nodes[2], longerChoreOrder{ID: 1}, "1"))
			canary := c.source.build().NewMachine()

			g.start(func() fsm.StateMachine { return canary }, 2)

			g.requireConflict(2, c.says)
			require.Zero(t, bridge.MachineOf(canary).Runs())
			require.Len(t, g.nodes[0].Status().Configuration.Schemas, 1)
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
	retyped, _ := takes[string]("count")
	for says, c := range map[string]struct {
		old, canary func() fsm.StateMachine
		command     []byte
	}{
		"index login":         {byMail.NewMachine, newRoster("Nick").NewMachine, byMail.put.Encode(nil)},
		`argument of "count"`: {packed, retyped, count},
		"typed.Codec":         {packed, asJSON, count},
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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

// staffRelease returns a program that stores people of the type V. Its index is unique, unless fields is empty.
func staffRelease[I, V any](name, fields string, opts ...typed.Option) (func() fsm.StateMachine, *typed.CommandOf[string, none]) {
	app := typed.New[chores[int, V]]()
	if fields != "" {
		people := func(s *chores[int, V]) *typed.Map[int, V] { return &s.All }
		typed.Index[I](app, name, people, fields, append(opts, typed.Unique())...)
	}
	return app.NewMachine, typed.Command(app, "hire", func(s *chores[int, V], _ raft.Entry, team string) (none, error) {
		s.All.Set(s.All.Len(), recast[V](map[string]any{"Team": team, "Home": none{}, "Phones": []none{{}}}))
		return none{}, nil
	})
}

func TestLeadingCanaryEnforcesAPartlyNewUniqueIndexOnlyWithoutDuplicates(t *testing.T) {
	slow.Test(t)
	type (
		before struct {
			Team   string
			Home   *struct{ City string }
			Phones []struct{ Kind string }
		}
		after struct {
			Team, Alias string
			Home        *struct{ City, Zip string }
			Phones      []struct{ Kind, Number string }
		}
		pair struct{ Team, Alias string }
	)
	program := func(machine func() fsm.StateMachine, _ any) func() fsm.StateMachine { return machine }
	compound := program(staffRelease[pair, after]("new", "Team, Alias"))
	for name, canary := range map[string]func() fsm.StateMachine{
		"beside an old field":    compound,
		"under an old condition": program(staffRelease[string, after]("new", "Alias", typed.Where("Team"))),
		"behind an old pointer":  program(staffRelease[string, after]("new", "Home.Zip")),
		"in an old slice":        program(staffRelease[string, after]("new", "Phones.Number")),
	} {
		bubble.Run(t, name, func(t *testing.T) {
			old, hire := staffRelease[string, before]("", "")
			g := startCrew(t, old, 0)
			must(hire.Do(t.Context(), g.nodes[0], "red"))
			must(hire.Do(t.Context(), g.nodes[0], "red"))
			g.start(canary, 2)
			g.lead(2)

			_, err := hire.Do(t.Context(), g.nodes[0], "red")

			require.NoError(t, err)
		})
	}
	bubble.Run(t, "in place of a unique index of the old field", func(t *testing.T) {
		old, hire := staffRelease[string, before]("old", "Team")
		g := startCrew(t, old, 0)
		must(hire.Do(t.Context(), g.nodes[0], "red"))
		g.start(compound, 2)
		g.lead(2)

		_, err := hire.Do(t.Context(), g.nodes[0], "red")

		require.ErrorIs(t, err, typed.ErrDuplicate)
	})
}

// takes returns a program with one command, whose argument is A.
func takes[A any](name string, opts ...typed.Option) (func() fsm.StateMachine, *typed.CommandOf[A, none]) {
	app := typed.New[int](opts...)
	return app.NewMachine, typed.Command(app, name, func(*int, raft.Entry, A) (none, error) { return none{}, nil })
}

func TestHealthNamesTheMemberThatHasDroppedWhatACallNeeds(t *testing.T) {
	slow.Test(t)
	type payment struct{ Cents int64 }
	old, pay := takes[payment]("pay")
	renamed, charge := takes[payment]("charge")
	shorter, _ := takes[none]("pay")
	narrower, _ := takes[struct{ Cents int8 }]("pay")
	for name, canary := range map[string]func() fsm.StateMachine{"a command": renamed, "a field": shorter, "a range": narrower} {
		for _, leader := range []int{0, 2} {
			bubble.Run(t, fmt.Sprint(name, " under leader ", leader), func(t *testing.T) {
				g := startCrew(t, old, 0)
				g.start(canary, 2)
				g.lead(leader)
				_, err := g.nodes[2].Apply(t.Context(), charge.Encode(payment{}))
				require.ErrorIs(t, err, raft.ErrVersion)
				require.Empty(t, warning(g.nodes[2], "calls-refused"), "a new command is refused in any upgrade")

				_, err = pay.Do(t.Context(), g.nodes[1], payment{300})

				require.ErrorIs(t, err, raft.ErrVersion)
				require.Regexp(t, `calls of "pay" .* of \[n3\]`, warning(g.nodes[1], "calls-refused"))
				g.start(old, 2)
				time.Sleep(5 * time.Second)
				must(pay.Do(t.Context(), g.nodes[1], payment{300}))
				require.Empty(t, warning(g.nodes[1], "calls-refused"))
			})
		}
	}
}

func TestConflictingCanaryBesideAWitness(t *testing.T) {
	slow.Test(t)
	old, canary := newRoster("Mail"), newRoster("Nick")
	for name, deploy := range map[string]func(g *crew){
		"on the leader": func(g *crew) {
			g.lead(1)
			g.start(canary.NewMachine, 1)
		},
		"on the follower": func(g *crew) { g.start(canary.NewMachine, 1) },
		"while the old member is down": func(g *crew) {
			g.stop(1)
			g.stop(0)
			g.start(canary.NewMachine, 1)
			time.Sleep(20 * time.Second)
			g.start(old.NewMachine, 0)
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := newCrew(t, 3, time.Millisecond)
			g.peers[2].Priority = raft.Witness
			g.start(old.NewMachine, 0, 1)
			witness := g.options(2)
			witness.Witness = true
			g.nodes[2] = must(node.Start(witness))
			g.lead(0)
			require.NoError(t, old.give(t, g.nodes[0], "ann", "a@"))

			deploy(g)

			time.Sleep(5 * time.Second)
			g.requireConflict(1, "index login")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := old.put.Do(ctx, g.nodes[0], nil)
			require.NoError(t, err)
		})
	}
}

func TestDataFromBeforeAnIndexWasDeclaredAgain(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		byMail, without, byNick := newRoster("Mail"), newRoster(""), newRoster("Nick")
		g := startOnDisk(t, byMail, 3, 1, 2)
		require.NoError(t, byMail.give(t, g.nodes[0], "ann", "a@"))
		var backup bytes.Buffer
		must(g.nodes[0].Backup(t.Context(), &backup))
		g.stop(2)
		for _, release := range []rosterApp{without, byNick} {
			g.start(release.NewMachine, 0, 1)
			g.lead(0)
			must(g.nodes[0].Snapshot(t.Context()))
		}

		// This member conflicts with its own log, and needs a snapshot to learn of the later releases.
		g.start(byNick.NewMachine, 2)
		g.requireSound()

		require.NoError(t, g.nodes[0].Restore(t.Context(), bytes.NewReader(backup.Bytes())))
		g.requireSound()

		imported := newCrew(t, 3, 0)
		imported.machine = byNick.NewMachine
		for i := range imported.peers {
			must(node.Import(imported.options(i), node.Act(bytes.NewReader(backup.Bytes()))))
			imported.restart(i)
		}
		imported.requireSound()
	})
}
