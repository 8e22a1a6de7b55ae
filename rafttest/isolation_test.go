package rafttest_test

import (
	"os"
	"os/exec"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// A race fails the whole test, so each case runs in a process of its own.
func TestTheRaceDetectorChecksIsolatedMethods(t *testing.T) {
	if !rafttest.RaceDetector {
		t.Skip("needs the race detector")
	}
	const variable = "JRAFT_TEST_SHARING"
	if sharing := os.Getenv(variable); sharing != "" {
		synctest.Test(t, func(t *testing.T) { runSharingProgram(t, sharing) })
		return
	}
	for sharing, races := range map[string]bool{"command": true, "query": true, "nothing": false, "undeclared": false} {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+sharing, "GORACE=atexit_sleep_ms=0")
		out, err := child.CombinedOutput()
		require.Equal(t, races, err != nil, "%s: %s", sharing, out)
		if races {
			require.Regexp(t, `(?s)DATA RACE.*runSharingProgram.*raceIsolatedMethods`, string(out))
		}
	}
}

// runSharingProgram tests a group of one, whose calls never overlap.
func runSharingProgram(t *testing.T, sharing string) {
	option, outside := typed.Isolated(), 0
	if sharing == "undeclared" {
		option, sharing = typed.Option{}, "command"
	}
	type state struct{ Sum int }
	app := typed.New[state](option)
	add := typed.Command(app, "add", func(s *state, _ raft.Entry, n int) (int, error) {
		if sharing == "command" {
			outside++
		}
		s.Sum += n
		return s.Sum, nil
	})
	sum := typed.Query(app, "sum", func(s *state, _ struct{}) (int, error) {
		if sharing == "query" {
			outside++
		}
		return s.Sum, nil
	})
	g := rafttest.New(t, 1, app.NewMachine)
	for range 10 {
		_, err := add.Do(t.Context(), g.Node("n1"), 1)
		require.NoError(t, err)
	}
	_, err := sum.Do(t.Context(), g.Node("n1"), struct{}{})
	require.NoError(t, err)
	g.SameState()
}
