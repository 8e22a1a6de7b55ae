package typed_test

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Each distinct instance of these types adds that many fields to a schema.
type (
	fields50[T any] struct {
		A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, T, U, V, W, X, Y          int
		AA, AB, AC, AD, AE, AF, AG, AH, AI, AJ, AK, AL, AM, AN, AO, AP, AQ, AR, AS, AT, AU string
		AV, AW, AX                                                                         bool
		More                                                                               *T
	}
	fields250[T any]  = fields50[fields50[fields50[fields50[fields50[T]]]]]
	fields1000[T any] struct {
		A fields250[[1]T]
		B fields250[[2]T]
		C fields250[[3]T]
		D fields250[[4]T]
	}
	fields2000[T any] struct {
		A fields1000[[1]T]
		B fields1000[[2]T]
	}
	fields10000 struct {
		A fields2000[int8]
		B fields2000[int16]
		C fields2000[int32]
		D fields2000[int64]
		E fields2000[bool]
	}
)

// addCommands adds n commands with the argument A, which do nothing.
func addCommands[A, S any](app *typed.App[S], prefix string, n int) {
	for i := range n {
		typed.Command(app, fmt.Sprint(prefix, i), func(*S, raft.Entry, *A) (none, error) { return none{}, nil })
	}
}

// largeShops returns the shops with a command whose argument is A, and the given number of further commands.
func largeShops[A any](commands int) shops {
	s := newShops()
	addCommands[A](s.app1, "large", 1)
	addCommands[A](s.app2, "large", 1)
	addCommands[int](s.app1, "other", commands)
	addCommands[int](s.app2, "other", commands)
	return s
}

func TestGuardWorksForLargePrograms(t *testing.T) {
	slow.Test(t)
	for name, s := range map[string]shops{
		"2,000 fields": largeShops[fields2000[int8]](1), "10,000 fields": largeShops[fields10000](1000),
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := startCrew(t, s.app1.NewMachine, 0)
			g.machine = s.app2.NewMachine
			g.stop(2)
			o, logged := g.options(2), &slowLines{}
			o.Logger = slog.New(slog.NewTextHandler(logged, nil))
			g.nodes[2] = must(node.Start(o))
			g.lead(2)

			_, err := s.order2.Do(t.Context(), g.nodes[2], order2{Gift: new(true)})

			requireFails(t, err, raft.ErrVersion, raft.NotAppended)
			require.ErrorContains(t, err, `there is no field "Gift"`)
			logged.requireOne(t, "not every member's program could apply it")
			must(s.order2.Do(t.Context(), g.nodes[2], order2{Item: "tea"}))
			require.Empty(t, warning(g.nodes[2], "unguarded"))

			g.start(s.app2.NewMachine, 0, 1)
			g.lead(0)
			must(s.order2.Do(t.Context(), g.nodes[2], order2{Gift: new(true)}))
			g.requireSound()
		})
	}
}

func TestLimitsOfTheGuardAreReported(t *testing.T) {
	slow.Test(t)
	grown := largeShops[fields10000](1)
	addCommands[fields1000[string]](grown.app1, "more", 1)
	large, crowded := largeShops[fields10000](1).app1, largeShops[fields10000](1300).app1
	for says, c := range map[string]struct {
		from, to *typed.App[shop1]
		refused  bool
	}{
		"differ in more than 350 fields": {large, grown.app1, true},
		"too many commands":              {newShops().app1, crowded, false},
	} {
		bubble.Run(t, says, func(t *testing.T) {
			file, verdict := filepath.Join(t.TempDir(), "schema.txt"), &schemaVerdict{TB: t}
			rafttest.Schema(verdict, c.from, file)
			rafttest.Schema(verdict, c.to, file)
			require.Contains(t, verdict.text, says)
			verdict.text = ""
			rafttest.Schema(verdict, c.to, file)
			require.Equal(t, c.refused, verdict.text != "")

			g := startCrew(t, c.from.NewMachine, 0)
			g.start(c.to.NewMachine, 2)
			g.lead(2)
			require.Contains(t, warning(g.nodes[2], "unguarded"), says)
			g.requireSound()
		})
	}
}

func TestEditThatIsTooLargeToCheckStopsNoOldMember(t *testing.T) {
	slow.Test(t)
	s := largeShops[fields10000](1)
	addCommands[fields1000[string]](s.app2, "more", 1)
	_, unchanged := takes[*int]("other0", typed.NoRollback())
	synctest.Test(t, func(t *testing.T) {
		g := startCrew(t, s.app1.NewMachine, 0)
		g.start(s.app2.NewMachine, 2)
		g.lead(0)
		must(s.order1.Do(t.Context(), g.nodes[1], order1{Item: "tea"}))
		g.lead(2)

		_, err := s.order2.Do(t.Context(), g.nodes[2], order2{Gift: new(true)})

		requireFails(t, err, raft.ErrVersion, raft.NotAppended)
		require.ErrorContains(t, err, "too many fields")
		must(g.nodes[2].Apply(t.Context(), unchanged.Encode(new(1))))
		_, err = g.nodes[2].Snapshot(t.Context())
		require.ErrorContains(t, err, "too many fields")

		g.start(s.app2.NewMachine, 0, 1)
		g.lead(0)
		must(s.order2.Do(t.Context(), g.nodes[2], order2{Gift: new(true)}))
		g.requireSound()
	})
}
