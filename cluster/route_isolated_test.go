package cluster

import (
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestIsolatedQueriesOfAGroup(t *testing.T) {
	slow.Test(t)
	var begun, running atomic.Int64
	app := typed.New[tally](typed.Isolated())
	mark := typed.Command(app, "mark", func(s *tally, _ raft.Entry, n int) (int, error) {
		s.Marks.Set(n, true)
		return s.Marks.Len(), nil
	})
	report := typed.Query(app, "report", func(s *tally, seconds int) (marks int, _ error) {
		begun.Add(1)
		running.Add(1)
		defer running.Add(-1)
		for range seconds {
			time.Sleep(time.Second)
			marks = s.Marks.Len()
		}
		return marks, nil
	})
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 0)
		r.startWithAcme(app)
		require.NoError(t, operated{r.up["n1"]}.Pause(r.minute(), true))
		r.start("n4")
		r.eventually("a process without a replica has joined", func() bool { return len(r.state("n4").Processes()) == 4 })
		_, err := mark.Do(r.minute(), r.up["n1"].Group("acme"), 1)
		require.NoError(t, err)

		for _, c := range r.up {
			_, err := report.Do(r.within(2500*time.Millisecond), c.Group("acme"), 3600)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotErrorIs(t, err, raft.ErrVersion)
			r.eventually("the query of a caller who has left ends", func() bool { return running.Load() == 0 })

			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(1500*time.Millisecond, cancel)
			_, err = report.Do(ctx, c.Group("acme"), 3600)
			require.ErrorIs(t, err, context.Canceled)
			require.NotErrorIs(t, err, raft.ErrNoLeader)
			r.eventually("a canceled query ends", func() bool { return running.Load() == 0 })
		}

		// Sixteen reports keep old states. A command then outdates the copy of a watch, and another revokes it.
		g := r.up["n4"].Group("acme")
		markSoon := func(n int) {
			time.Sleep(1200 * time.Millisecond)
			_, err := mark.Do(t.Context(), g, n)
			assert.NoError(t, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		next, stop := iter.Pull2(report.Watch(ctx, g, 4))
		defer stop()
		_, err, _ = next()
		require.NoError(t, err)
		for range 16 {
			go func() { _, _ = report.Do(ctx, g, 3600) }()
			markSoon(1)
		}
		go func() {
			markSoon(1)
			markSoon(3)
		}()
		marks, err, _ := next()
		cancel()
		require.NoError(t, err)
		require.Equal(t, 2, marks)
		r.eventually("canceled queries end", func() bool { return running.Load() == 0 })

		begun.Store(0)
		results := make(chan int, len(r.up))
		for _, c := range r.up {
			go func() {
				marks, err := report.Do(t.Context(), c.Group("acme"), 60)
				if *onDisk {
					// A deletion closes the stores, and so ends the queries.
					assert.ErrorIs(t, err, ErrNoGroup)
				} else {
					assert.NoError(t, err)
				}
				results <- marks
			}()
		}
		r.eventually("all queries run", func() bool { return running.Load() == 4 })
		_, err = mark.Do(r.minute(), r.up["n1"].Group("acme"), 2)
		require.NoError(t, err)
		require.NoError(t, r.up["n1"].Delete(r.minute(), "acme"))
		if *onDisk {
			for range r.up {
				require.Zero(t, <-results)
			}
			r.eventually("the queries end", func() bool { return running.Load() == 0 })
			return
		}
		require.EqualValues(t, 4, running.Load())
		for range r.up {
			require.Equal(t, 2, <-results)
		}
		require.EqualValues(t, 4, begun.Load(), "a replica's patience with its group is no limit on a query")
	})
}
