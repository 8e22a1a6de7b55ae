package rafttest_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type theater struct {
	Seats typed.Map[int, *string]
	Sold  int
}

// sell takes its seats one by one. It fails halfway at a seat that is taken, and panics halfway at a negative one.
func (th *theater) sell(_ raft.Entry, seats []int) (int, error) {
	for _, seat := range seats {
		if seat < 0 {
			panic("no such seat")
		}
		if _, taken := th.Seats.Get(seat); taken {
			return 0, errBooked
		}
		th.Seats.Set(seat, new("sold"))
		th.Sold++
	}
	return th.Sold, nil
}

var (
	theaterApp = typed.New[theater]()
	sell       = typed.Command(theaterApp, "sell", (*theater).sell)
	premiere   = typed.Command(theaterApp, "premiere", func(th *theater, _ raft.Entry, _ struct{}) (int, error) {
		th.Sold++
		return 1 / (2 - th.Sold), nil
	})
	noLogger = rafttest.WithOptions(func(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) })
)

const sellPanics = `panics: "no such seat"`

func anySale(r *rand.Rand) []byte { return sell.Encode([]int{r.IntN(40), r.IntN(50) - 10}) }

// onlyWholeSales says that the seats of a sale that has failed stay free.
func onlyWholeSales() rafttest.Model {
	sold := map[int]bool{}
	return func(e raft.Entry, result any) error {
		seats, isSale := sell.Decode(e.Data)
		if !isSale {
			return nil
		}
		free := seats[0] != seats[1] && !sold[seats[0]] && !sold[seats[1]]
		if free {
			sold[seats[0]], sold[seats[1]] = true, true
		}
		if count, err := sell.Result(result); free != (err == nil) || (free && count != len(sold)) {
			return assert.AnError
		}
		return nil
	}
}

func requireOnePanicReport(t *testing.T, report string) {
	t.Helper()
	require.Equal(t, 1, strings.Count(report, sellPanics), report)
	require.Contains(t, report, "the command sell [0] = ")
	require.Contains(t, report, "(*theater).sell(", "the stack")
	require.NotContains(t, report, "callAndRollBack", "the stack ends at the command")
}

func TestAGroupSurvivesAndReportsAPanicOnTrial(t *testing.T) {
	slow.Test(t)
	for name, use := range map[string]func(*rafttest.Group){
		"Do": func(g *rafttest.Group) {
			n := g.Node(g.Leader())
			_, err := sell.Do(context.Background(), n, []int{1, -1})
			assert.ErrorContains(t, err, "would panic")
			_, err = sell.Do(context.Background(), n, []int{1, 1})
			assert.ErrorIs(t, err, typed.ErrRefused)
			sold, err := sell.Do(context.Background(), n, []int{1, 2})
			assert.NoError(t, err)
			assert.Equal(t, 2, sold)
		},
		"Chaos": func(g *rafttest.Group) { g.Chaos(1, 5*time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			opts := []rafttest.Option{noLogger, rafttest.WithCommands(anySale), rafttest.WithModel(onlyWholeSales)}
			log, failure := testGroup(t, 3, theaterApp.NewMachine, use, opts...)
			require.Empty(t, failure)
			requireOnePanicReport(t, log)
			require.Equal(t, 1, strings.Count(log, "WithStrictChecks"), "a failure that is rolled back is no slip")

			_, failure = testGroup(t, 3, theaterApp.NewMachine, use, append(opts, rafttest.WithStrictChecks())...)
			requireOnePanicReport(t, failure)
		})
	}
}

func TestASimulatedGroupSurvivesAndReportsAPanicOnTrial(t *testing.T) {
	slow.Test(t)
	opts := []rafttest.Option{rafttest.WithCommands(anySale), rafttest.WithModel(onlyWholeSales)}
	var notes noting
	require.Empty(t, rafttest.SimulatedWithLog(t, notes.Log, 2, theaterApp.NewMachine, opts...))
	requireOnePanicReport(t, notes.lines)

	requireOnePanicReport(t, rafttest.Simulated(t, 1, theaterApp.NewMachine, append(opts, rafttest.WithStrictChecks())...))
}

func TestApplySaysThatItsCommandWouldPanic(t *testing.T) {
	log, failure := testGroup(t, 1, theaterApp.NewMachine, func(g *rafttest.Group) {
		g.Apply(sell.Encode([]int{-1}))
	}, noLogger)
	require.Contains(t, failure, "can't apply sell")
	require.Contains(t, failure, "would panic")
	requireOnePanicReport(t, log)
}

func TestSameStateRepeatsNoCommandThatAMemberWouldRefuse(t *testing.T) {
	log, failure := testGroup(t, 1, theaterApp.NewMachine, func(g *rafttest.Group) {
		g.Apply(premiere.Encode(struct{}{}))
		g.SameState()
	})
	require.Empty(t, failure)
	require.Contains(t, log, "the command premiere panics")
}
