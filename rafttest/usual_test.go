package rafttest_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type club struct {
	Names  []string
	Since  time.Time
	Count  int
	Rights map[string]map[string]int
	ByName map[string]int `codec:"-"`
}

// verdictOn returns what a test says about a command and a query, once it has ended.
func verdictOn(t *testing.T, command func(*club, raft.Entry, string), query func(*club) any,
	opts ...typed.Option,
) string {
	app := typed.New[club](append(opts, typed.NoRollback())...)
	join := typed.Command(app, "join", func(c *club, e raft.Entry, name string) (bool, error) {
		c.Names = append(c.Names, name)
		command(c, e, name)
		return true, nil
	})
	show := typed.Query(app, "show", func(c *club, _ string) (string, error) {
		return fmt.Sprint(query(c)), nil
	})
	var notes noting
	test := failing{TB: &notes}
	synctest.Test(t, func(t *testing.T) {
		notes.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			g := rafttest.New(&test, 1, app.NewMachine)
			g.Apply(join.Encode("bob"))
			g.Apply(join.Encode("ann"))
			_, _ = show.Do(t.Context(), g.Node("n1"), "all")
			g.SameState()
		}()
		<-done
	})
	return test.message + notes.errors
}

func onlyJoins(*club, raft.Entry, string) {}
func counts(c *club) any                  { return c.Count }

func TestDependenceOnTheWallClockIsFound(t *testing.T) {
	const day = 24 * time.Hour
	for _, after := range []time.Duration{day, 30 * day, 3650 * day} {
		verdict := verdictOn(t, func(c *club, e raft.Entry, _ string) {
			if time.Since(c.Since) > after {
				c.Since, c.Count = e.Time, c.Count+1
			}
		}, counts)
		require.Contains(t, verdict, "replayed much later")
		require.Contains(t, verdict, ".Count is 1 or 4")
	}
	require.Empty(t, verdictOn(t, func(c *club, e raft.Entry, _ string) {
		if e.Time.Sub(c.Since) > day {
			c.Since, c.Count = e.Time, c.Count+1
		}
	}, func(c *club) any { return time.Since(c.Since) }))
}

func TestDependenceOnTheLocalTimeZoneIsFound(t *testing.T) {
	local := time.Local
	verdict := verdictOn(t, func(c *club, e raft.Entry, _ string) {
		c.Count = time.Unix(e.Time.Unix(), 0).Hour()
	}, counts)
	require.Same(t, local, time.Local)
	if !rafttest.RaceDetector {
		require.Regexp(t, `in another time zone: .* \.Count is \d+ or 14`, verdict)
	}
}

func TestAQueryThatWritesIsFound(t *testing.T) {
	require.Regexp(t, `the query show "all" changes the state .*: \.Names\[0\] is "bob" or "ann"`,
		verdictOn(t, onlyJoins, func(c *club) any {
			slices.Sort(c.Names)
			return c.Names
		}))
}

func TestLostStateThatOnlyQueriesReadIsFound(t *testing.T) {
	indexes := func(c *club, _ raft.Entry, name string) { c.ByName[name] = len(c.Names) }
	finds := func(c *club) any { return c.ByName["bob"] }
	verdict := verdictOn(t, indexes, finds)
	require.Contains(t, verdict, `the query show "all" returns "0" instead of "1"`)
	require.Contains(t, verdict, `with WithState. Look at .ByName["bob"]`)

	require.Empty(t, verdictOn(t, indexes, finds, typed.Rebuild(func(c *club) {
		for i, name := range c.Names {
			c.ByName[name] = i + 1
		}
	})))
}

func TestSharedMemoryIsNamedOnceItDoesHarm(t *testing.T) {
	shares := func(c *club, _ raft.Entry, name string) {
		if len(c.Rights) == 0 {
			c.Rights["staff"] = map[string]int{}
		}
		c.Rights[name] = c.Rights["staff"]
	}
	require.Empty(t, verdictOn(t, shares, counts))
	require.Contains(t, verdictOn(t, func(c *club, e raft.Entry, name string) {
		shares(c, e, name)
		c.Rights["staff"]["pay"]++
	}, counts), "two values of club.Rights[] share memory")
}

func TestCorrectQueriesPass(t *testing.T) {
	grants := func(c *club, _ raft.Entry, name string) { c.Rights[name] = nil }
	for _, query := range []func(*club) any{
		func(c *club) any { return slices.Collect(maps.Keys(c.Rights)) },
		func(c *club) any { return rand.IntN(2) },
		func(c *club) any { return c.Names[1] }, // it panics before the second command
		func(c *club) any {
			c.ByName["cached"] = len(c.Names)
			return c.ByName["cached"]
		},
	} {
		require.Empty(t, verdictOn(t, grants, query))
	}
}

func TestClockDoesNotJumpWhileOtherGoroutinesRun(t *testing.T) {
	for _, background := range []func(t *testing.T){
		func(t *testing.T) { rafttest.New(t, 1, newTally) },
		func(t *testing.T) {
			var timer *time.Timer
			armed := make(chan struct{})
			timer = time.AfterFunc(time.Second, func() {
				<-armed
				timer.Reset(time.Second)
			})
			close(armed)
			t.Cleanup(func() { timer.Stop() })
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			t.Cleanup(func() { require.Less(t, time.Since(begun), 24*time.Hour) })
			background(t)
			g := rafttest.New(t, 1, newTally)
			g.Apply([]byte("ann"))
			g.SameState()
		})
	}
}

// expiring forgets the votes after a month by the clock.
type expiring struct{ tally }

func (x *expiring) Apply(e raft.Entry) any {
	if time.Since(e.Time) > 30*24*time.Hour {
		clear(x.votes)
	}
	return x.tally.Apply(e)
}

func TestAnExpiryIsFoundInAPlainStateMachine(t *testing.T) {
	var test noting
	synctest.Test(t, func(t *testing.T) {
		test.TB = t
		g := rafttest.New(&test, 1, func() fsm.StateMachine { return &expiring{*newTally().(*tally)} })
		g.Apply([]byte("ann"))
		g.SameState()
	})
	require.Contains(t, test.errors, `.tally.votes["ann"] is 2 or 1`)
}
