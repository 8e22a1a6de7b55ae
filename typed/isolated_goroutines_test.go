package typed_test

import (
	"context"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/typed"
)

// withCanceledQuery passes test a function that runs a query on 100 people, whose caller leaves as the query begins.
func withCanceledQuery(t *testing.T, test func(t *testing.T, m censusMember, query func(func(*census)))) {
	for name, disk := range map[string]*kvtest.Disk{"memory": nil, "disk": {}} {
		bubble.Run(t, name, func(t *testing.T) {
			app := newCensus(typed.Isolated())
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			var method func(*census)
			query := typed.Query(app.App, "query", func(c *census, _ none) (none, error) {
				hangUp()
				method(c)
				return none{}, nil
			})
			m := censusMember{app, startAlone(t, app, disk), disk}
			must(m.add.Do(ctx, m.Node, 99))
			must(m.Snapshot(ctx))
			// The snapshot has not frozen the nodes that this command writes.
			must(m.add.Do(ctx, m.Node, 1))
			test(t, m, func(f func(*census)) {
				method = f
				_, err := query.Do(ctx, m.Node, none{})
				require.ErrorIs(t, err, context.Canceled)
			})
			require.NoError(t, m.Err())
		})
	}
}

func TestCanceledQueryThatWaitsForItsGoroutineFinishes(t *testing.T) {
	withCanceledQuery(t, func(t *testing.T, _ censusMember, query func(func(*census))) {
		counts, sum := make(chan int), 0

		query(func(c *census) {
			go func() { counts <- len(keysIn(c.People.All())) }()
			sum = <-counts
			sum += c.People.Len()
		})

		require.Equal(t, 200, sum)
	})
}

func TestGoroutineThatOutlivesACanceledQuerySeesNoLaterState(t *testing.T) {
	withCanceledQuery(t, func(t *testing.T, m censusMember, query func(func(*census))) {
		resume, counts := make(chan none), make(chan int)
		query(func(c *census) {
			go func() {
				defer close(counts)
				<-resume
				counts <- len(keysIn(c.People.All()))
			}()
			c.People.Len()
		})

		must(m.add.Do(t.Context(), m.Node, 5))
		close(resume)

		count, finished := <-counts
		if m.disk == nil {
			require.Equal(t, 100, count)
		} else {
			require.False(t, finished)
		}
	})
}

func TestCanceledQueryEndsInsideAPulledLoop(t *testing.T) {
	withCanceledQuery(t, func(t *testing.T, _ censusMember, query func(func(*census))) {
		query(func(c *census) {
			next, stop := iter.Pull2(c.People.All())
			defer stop()
			next()
			t.Error("the query goes on")
		})
	})
}
