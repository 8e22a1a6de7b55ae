package main

import (
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// A busy machine only makes the writes slower, so the test checks their maximum rate.
func TestSlowLinksReachEveryLibrary(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("-slow needs Linux")
	}
	o, err := parseOptions([]string{"-slow", "links", "-cells", "128x1", "-time", "1500ms", "-warm", "0", "-dir", t.TempDir()}, io.Discard)
	require.NoError(t, err)
	for _, system := range o.systems {
		t.Run(system, func(t *testing.T) {
			r, err := measureSlow(system, slowdowns["links"], o)
			require.NoError(t, err)
			if !math.IsInf(r.replacedAfter, 1) {
				t.Skip("an election has replaced the slow leader")
			}
			require.Less(t, mean(r.steps), 25.0)
		})
	}
}

func TestSlowRowAgreesWithItsFigures(t *testing.T) {
	steps := func(rate float64) []float64 { return slices.Repeat([]float64{rate}, slowSteps) }
	require.Equal(t, "| a | b | 2,000 | 900 | 0.45 | 5 to 7 s, in 2 of 3 rounds | 3 |\n", slowRow("a", "b", []slowRun{
		{1000, steps(900), 5, 0}, {2000, steps(100), math.Inf(1), 1}, {3000, steps(2900), 7, 2},
	}))
}

func TestEachMemberGetsItsDirectory(t *testing.T) {
	dirs := testbed.Dirs{t.TempDir(), t.TempDir(), t.TempDir()}
	_, err := parseOptions([]string{"-dir", dirs[0], "-dir", dirs[1]}, io.Discard)
	require.ErrorContains(t, err, "once for each of the 3 members")

	o, err := parseOptions([]string{"-dir", dirs[0], "-dir", dirs[1], "-dir", dirs[2]}, io.Discard)
	require.NoError(t, err)
	c, err := startCluster(systems.NameTCP, o)
	require.NoError(t, err)
	require.NoError(t, c.stop())
	for i, dir := range dirs {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, entries, 1)
		require.Equal(t, systems.NameTCP+"-"+c.members[i].id, entries[0].Name())
	}
}
