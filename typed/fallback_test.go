package typed_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type (
	tickets       struct{ Sold, Urgent int }
	ticketRequest struct {
		Count  int
		Urgent bool
	}
)

func (s *tickets) Sell(_ raft.Entry, count int) (int, error) {
	s.Sold += count
	return s.Sold, nil
}

func (s *tickets) Sell2(_ raft.Entry, r ticketRequest) (string, error) {
	s.Sold += r.Count
	if r.Urgent {
		s.Urgent += r.Count
	}
	return "new " + strconv.Itoa(s.Sold), nil
}

// newTicketReleases returns a program without a version, its successor, and the successor's command with a Fallback.
func newTicketReleases() (old, next *typed.App[tickets], sell *typed.CommandOf[ticketRequest, string]) {
	old, next = typed.New[tickets](), typed.New[tickets]()
	typed.Command(old, "sell", (*tickets).Sell)
	sell = typed.Command(next, "sell2", (*tickets).Sell2, typed.Since(2),
		typed.Fallback(typed.Command(next, "sell", (*tickets).Sell),
			func(r ticketRequest) (int, bool) { return r.Count, !r.Urgent },
			func(sold int) string { return "old " + strconv.Itoa(sold) }))
	return old, next, sell
}

func TestFallbackDoesNotWaitInTheFirstUpgrade(t *testing.T) {
	old, next, sell := newTicketReleases()
	synctest.Test(t, func(t *testing.T) {
		g := newReleases(t, old.NewMachine)
		g.requireAllRun()
		for i, id := range []raft.PeerID{"n3", "n1"} {
			g.lead("n2")
			g.deploy(next.NewMachine, id)
			begun := time.Now()

			got := must(sell.Do(t.Context(), g.Node(id), ticketRequest{Count: 1}))

			require.Equal(t, "old "+strconv.Itoa(i+1), got)
			require.Less(t, time.Since(begun), time.Second)
		}
	})
}

func TestFallbackMeetsAShortDeadlineInTheFirstUpgrade(t *testing.T) {
	old, next, sell := newTicketReleases()
	synctest.Test(t, func(t *testing.T) {
		g := newReleases(t, old.NewMachine)
		g.lead("n1")
		g.deploy(next.NewMachine, "n3")
		g.requireAllRun()
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()

		require.Equal(t, "old 1", must(sell.Do(ctx, g.Node("n3"), ticketRequest{Count: 1}, typed.Key("k"))))
	})
}

func TestCommandsWaitForAFirstVersionThatIsAboutToCome(t *testing.T) {
	old, next, sell := newTicketReleases()
	sellOnly := typed.Command(next, "sell3", (*tickets).Sell2, typed.Since(2))
	bubble.Run(t, "a new group does not fall back", func(t *testing.T) {
		g := newReleases(t, next.NewMachine)
		must(g.Node("n1").Apply(t.Context(), nil))
		require.Equal(t, "new 1", must(sell.Do(t.Context(), g.Node("n1"), ticketRequest{Count: 1})))
	})
	upgradeAllButN1 := func(t *testing.T) *releases {
		g := newReleases(t, old.NewMachine)
		g.lead("n1")
		g.deploy(next.NewMachine, "n2", "n3")
		g.requireAllRun()
		g.lead("n2")
		return g
	}
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		bubble.Run(t, "no fallback after the last upgrade, on "+string(id), func(t *testing.T) {
			g := upgradeAllButN1(t)
			g.deploy(next.NewMachine, "n1")
			require.Equal(t, "new 1", must(sell.Do(t.Context(), g.Node(id), ticketRequest{Count: 1})))
		})
	}
	for name, command := range map[string]*typed.CommandOf[ticketRequest, string]{
		"a command without a Fallback": sellOnly, "a request that the old command can't serve": sell,
	} {
		bubble.Run(t, name+" waits for the last member", func(t *testing.T) {
			g := upgradeAllButN1(t)
			upgraded, done := g.Node("n2"), make(chan error, 1)
			go func() {
				_, err := command.Do(t.Context(), upgraded, ticketRequest{Count: 1, Urgent: true})
				done <- err
			}()
			time.Sleep(time.Second)
			g.deploy(next.NewMachine, "n1")
			require.NoError(t, <-done)
		})
	}
}

func TestFallbackServesCallsDuringAnUpgrade(t *testing.T) {
	old, next, sell := newTicketReleases()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		g := newReleases(t, old.NewMachine)
		g.deploy(next.NewMachine, "n3")
		for i, leader := range []raft.PeerID{"n1", "n3"} {
			g.lead(leader)
			var at raft.Index
			got := must(sell.Do(ctx, g.Node("n3"), ticketRequest{Count: 1}, typed.Key(string(leader)), typed.IndexTo(&at)))
			require.Equal(t, "old "+strconv.Itoa(i+1), got)
			require.NotZero(t, at)
			_, err := sell.Do(ctx, g.Node("n3"), ticketRequest{Count: 1, Urgent: true})
			requireFails(t, err, raft.ErrVersion, raft.NotAppended)
		}

		g.deploy(next.NewMachine, "n1", "n2")
		g.requireAllRun()

		require.Equal(t, "new 3", must(sell.Do(ctx, g.Node("n1"), ticketRequest{Count: 1, Urgent: true})))
		require.Equal(t, "old 1", must(sell.Do(ctx, g.Node("n1"), ticketRequest{Count: 1}, typed.Key("n1"))), "a retry")
		_, err := sell.Do(ctx, g.Node("n1"), ticketRequest{Count: 1, Urgent: true}, typed.Key("n1"))
		require.ErrorIs(t, err, typed.ErrKeyReused)
	})
}

func TestFallbackMustFitItsCommand(t *testing.T) {
	app := typed.New[tickets]()
	sell := typed.Command(app, "sell", (*tickets).Sell)
	wrongResult := typed.Fallback(sell, func(r ticketRequest) (int, bool) { return r.Count, true }, func(n int) int { return n })

	text := panicOf(func() { typed.Command(app, "sell2", (*tickets).Sell2, wrongResult) })

	require.Contains(t, text, "return a int, but the command takes a typed_test.ticketRequest and returns a string")
}

func TestFallbackDoesNotDropAFieldOfALaterRelease(t *testing.T) {
	type laterRequest struct {
		Count          int
		Urgent, DryRun bool
	}
	second, third := typed.New[tickets](), typed.New[tickets]()
	typed.Command(second, "sell", (*tickets).Sell)
	typed.Command(second, "sell2", (*tickets).Sell2, typed.Since(2))
	sell := typed.Command(third, "sell2", func(*tickets, raft.Entry, laterRequest) (string, error) { return "", nil },
		typed.Since(2), typed.Fallback(typed.Command(third, "sell", (*tickets).Sell),
			func(r laterRequest) (int, bool) { return r.Count, !r.Urgent }, strconv.Itoa))
	synctest.Test(t, func(t *testing.T) {
		g := newReleases(t, second.NewMachine)
		g.requireAllRun()
		g.deploy(third.NewMachine, "n3")

		_, err := sell.Do(t.Context(), g.Node("n3"), laterRequest{Count: 1, DryRun: true})

		requireFails(t, err, raft.ErrVersion, raft.NotAppended)
	})
}
