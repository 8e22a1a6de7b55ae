package typed_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// A Log drops events by their size, so its oldest command may lack its first events.
func TestANewWholeDeliveryBeginsWithAWholeCommand(t *testing.T) {
	for _, tc := range []struct {
		name string
		// kept is how many of the nine events the Log keeps. Each command appends three.
		kept      int
		failures  int
		wantWhole []int
		wantAny   []int
	}{
		{"cut between commands", 6, 0, []int{4, 5, 6, 7, 8, 9}, []int{4, 5, 6, 7, 8, 9}},
		{"cut inside a command", 5, 0, []int{7, 8, 9}, []int{5, 6, 7, 8, 9}},
		{"registered before its first success", 5, 3, []int{7, 8, 9}, []int{5, 6, 7, 8, 9}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				type ledger struct{ Lines typed.Log[int] }
				const eventBytes = 65
				newRelease := func() (*typed.App[ledger], *typed.FeedOf[int], *typed.CommandOf[int, int]) {
					app := typed.New[ledger]()
					book := typed.Command(app, "book", func(l *ledger, e raft.Entry, first int) (int, error) {
						l.Lines.SetLimit(tc.kept * eventBytes)
						for i := range 3 {
							l.Lines.Append(e, "", first+i)
						}
						return 0, nil
					})
					return app, typed.Feed(app, "lines", func(l *ledger) *typed.Log[int] { return &l.Lines }), book
				}
				app, _, book := newRelease()
				// A restart runs the release that app refers to by then.
				g := rafttest.New(t, 1, func() fsm.StateMachine { return app.NewMachine() }, quiet)
				for _, first := range []int{1, 4, 7} {
					must(book.Do(t.Context(), leaderOf(g), first))
					time.Sleep(time.Second)
				}

				var mu sync.Mutex
				calls, got := map[string]int{}, map[string][]int{}
				receiver := func(name string) func(context.Context, string, []typed.Event[int]) error {
					return func(_ context.Context, _ string, events []typed.Event[int]) error {
						mu.Lock()
						defer mu.Unlock()
						assert.True(t, name != "whole" || events[0].Value%3 == 1, "a call begins with %d", events[0].Value)
						calls[name]++
						if calls[name] <= tc.failures {
							return errDown
						}
						for _, e := range events {
							got[name] = append(got[name], e.Value)
						}
						return nil
					}
				}
				app, lines, _ := newRelease()
				lines.DeliverWhole("whole", receiver("whole"))
				lines.Deliver("any", receiver("any"))
				g.Crash(g.Leader())
				g.Restart()
				time.Sleep(time.Minute)

				mu.Lock()
				defer mu.Unlock()
				require.Equal(t, map[string][]int{"whole": tc.wantWhole, "any": tc.wantAny}, got)
			})
		})
	}
}
