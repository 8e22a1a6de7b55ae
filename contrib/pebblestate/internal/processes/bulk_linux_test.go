package processes

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/examples/desk"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

var bulkRecords = flag.Int("records", 0, "the number of records that TestBackfillAndPurge works through")

// A follower on disk may fall behind a leader in memory, and a leader on disk has the longest trials.
func TestBackfillAndPurge(t *testing.T) {
	if *bulkRecords == 0 {
		t.Skip("needs a quiet machine, and a size such as -records 1000000")
	}
	states := []string{"memory", "disk", "memory"}
	for leader, state := range states[:2] {
		t.Run("leader="+state, func(t *testing.T) {
			g := &bulkGroup{group: &group{t: t, env: []string{deskVariable + "=1"}}}
			g.bootstrap(t.TempDir, states)
			g.await("the group accepts the commands of the jobs", "DELETE", g.members[0].url("/backfill"), nil)
			g.await("the leader is chosen", "POST", g.members[0].url("/raft/transfer?to="+g.members[leader].id), nil)
			g.awaitReady()
			require.Same(t, g.members[leader], g.leader())
			terms := g.terms()

			g.besideWrites("no job", func() { g.awaitWrites(300) })
			g.besideWrites("import", g.importTickets)
			g.requireTotals(*bulkRecords, 0)
			g.besideWrites("backfill", func() { g.runJob("/backfill") })
			g.requireTotals(*bulkRecords, *bulkRecords)
			g.besideWrites("purge", func() { g.runJob("/purge") })
			g.requireTotals(0, 0)

			require.Equal(t, terms, g.terms(), "there was an election")
			g.requireEqualStates()
		})
	}
}

// bulkGroup is a group that runs the help desk.
type bulkGroup struct {
	*group
	// opened counts the acknowledged writes beside the jobs.
	opened atomic.Int64
}

func (g *bulkGroup) terms() (terms []raft.Term) {
	for _, m := range g.members {
		var status struct{ Term raft.Term }
		require.NoError(g.t, g.call("GET", m.url("/raft/status"), &status))
		require.NotZero(g.t, status.Term)
		terms = append(terms, status.Term)
	}
	return terms
}

// besideWrites runs a job while each member gets up to 50 writes a second, one at a time, and logs their latency. No write
// is retried, and none may fail.
func (g *bulkGroup) besideWrites(name string, job func()) {
	var writers sync.WaitGroup
	var stopping atomic.Bool
	defer writers.Wait()
	defer stopping.Store(true)
	for _, m := range g.members {
		writers.Go(func() {
			var took []time.Duration
			for pace := time.Tick(20 * time.Millisecond); len(took) == 0 || !stopping.Load(); <-pace {
				begun := time.Now()
				if !assert.NoError(g.t, g.call("POST", m.url("/tickets"), nil), "%s: a write through %s", name, m.id) {
					return
				}
				took = append(took, time.Since(begun).Round(100*time.Microsecond))
				g.opened.Add(1)
			}
			slices.Sort(took)
			n := len(took)
			g.t.Logf("%s: %d writes through %s (%s): p50 %v, p99 %v, max %v", name, n, m.id, m.state, took[n/2], took[n*99/100], took[n-1])
		})
	}
	begun := time.Now()
	job()
	g.t.Logf("%s: took %v", name, time.Since(begun).Round(100*time.Millisecond))
}

func (g *bulkGroup) awaitWrites(n int64) {
	launch.Await(g.t, "writes are acknowledged", func() error {
		if missing := n - g.opened.Load(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

// importTickets imports closed tickets through the member on disk. Each request stays within the default limits.
func (g *bulkGroup) importTickets() {
	const perRequest = 2000
	for from := 0; from < *bulkRecords; from += perRequest {
		var body bytes.Buffer
		for i := from; i < min(from+perRequest, *bulkRecords); i++ {
			// A ticket stays open for a while, so the order of the indexes is only roughly that of the Map.
			closed := time.Unix(int64(i)+int64(i)*7919%10_000, 0)
			ticket := desk.Ticket{Title: fmt.Sprint("The printer in room ", i, " is on fire"), Mail: fmt.Sprint("User", i, "@Example.com"),
				Status: "closed", Since: closed}
			require.NoError(g.t, json.NewEncoder(&body).Encode(ticket))
		}
		url := g.members[1].url(fmt.Sprint("/import/", from))
		require.NoError(g.t, call(g.t.Context(), "POST", url, &body, nil))
	}
}

// runJob starts the job at a path, and follows its progress until nothing is left.
func (g *bulkGroup) runJob(path string) {
	url := g.members[0].url(path)
	require.NoError(g.t, g.call("POST", url, nil))
	pace := time.Tick(time.Second)
	for left, polls := *bulkRecords, 1; left > 0; polls++ {
		launch.Await(g.t, path+" makes progress", func() error {
			<-pace
			before := left
			require.NoError(g.t, g.call("GET", url, &left))
			if left >= before {
				return fmt.Errorf("%d records are left", left)
			}
			return nil
		})
		if polls%15 == 0 {
			g.t.Logf("%s: %d records are left", path, left)
		}
	}
}

// requireTotals checks on each member how many imported tickets it has, and how many tickets have the new field.
func (g *bulkGroup) requireTotals(imported, filled int) {
	for _, m := range g.members {
		var got ticketTotals
		g.await("the tickets are counted", "GET", m.url("/totals"), &got)
		require.Equal(g.t, ticketTotals{imported + int(g.opened.Load()), filled}, got, m.id)
	}
}
