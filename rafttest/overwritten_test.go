package rafttest_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// verdictOnResults is like verdictOn, for a command whose result depends on the state.
func verdictOnResults(t *testing.T, command func(*club, raft.Entry) int, opts ...typed.Option) string {
	app := typed.New[club](append(opts, typed.NoRollback())...)
	join := typed.Command(app, "join", func(c *club, e raft.Entry, _ string) (int, error) { return command(c, e), nil })
	var notes noting
	test := failing{TB: &notes}
	synctest.Test(t, func(t *testing.T) {
		notes.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			g := rafttest.New(&test, 1, app.NewMachine)
			g.Apply(join.Encode("bob"))
			g.SameState()
		}()
		<-done
	})
	return test.message + notes.errors
}

func TestMistakeThatALaterCommandOverwritesIsFound(t *testing.T) {
	verdict := func(count func(raft.Entry) int) string {
		return verdictOn(t, func(c *club, e raft.Entry, name string) {
			c.Count = 0
			if name == "bob" {
				c.Count = count(e)
			}
		}, counts)
	}
	require.Empty(t, verdict(func(e raft.Entry) int { return int(e.Time.Unix()) }))
	require.Regexp(t, `a second later: the states after .* differ: \.Count is`,
		verdict(func(raft.Entry) int { return int(time.Now().Unix()) }))
	require.Contains(t, verdict(func(raft.Entry) int { return time.Now().UTC().Year() }), "replayed much later")
	require.Contains(t, verdict(func(raft.Entry) int { return rand.Int() }), "not on random numbers")
	if !rafttest.RaceDetector {
		require.Contains(t, verdict(func(e raft.Entry) int { return e.Time.Local().Hour() }), "in another time zone")
	}
}

func TestRestoreThatDependsOnTheZoneIsFound(t *testing.T) {
	// ByName is not stored. The command sets it to the hour of the entry, and returns the previous hour.
	verdict := func(rebuild func(since time.Time) int) string {
		return verdictOnResults(t, func(c *club, e raft.Entry) int {
			was := c.ByName["hour"]
			c.Since, c.ByName = e.Time, map[string]int{"hour": e.Time.Hour()}
			return was
		}, typed.Rebuild(func(c *club) {
			if !c.Since.IsZero() {
				c.ByName = map[string]int{"hour": rebuild(c.Since)}
			}
		}))
	}
	require.Empty(t, verdict(time.Time.Hour))
	if !rafttest.RaceDetector {
		// In another local zone than UTC, an earlier check finds the mistake.
		require.Contains(t, verdict(func(since time.Time) int { return since.Local().Hour() }), "restored from the snapshot")
	}
}
