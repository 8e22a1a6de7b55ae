package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/control"
)

func TestOverloadIsMeasured(t *testing.T) {
	args := []string{"-time", "500ms", "-warm", "10ms", "-dir", t.TempDir()}
	o, err := parseOptions(args, t.Output())
	require.NoError(t, err)
	r, err := measureOverload(overload{128, true}, o)
	require.NoError(t, err)
	// Refusals are not required: a slow machine offers too little to fill a member's budget.
	for _, positive := range []float64{r.best, r.offered, r.goodput, r.alone.Seconds()} {
		require.Positive(t, positive)
	}
	require.Len(t, r.peaks, members)
	for _, p := range r.peaks {
		require.Positive(t, p.Heap)
	}
}

func TestLatencyCountsAsRecoveredWhenMostCommandsAreFast(t *testing.T) {
	var all []control.Single
	at := time.Duration(0)
	add := func(n int, took time.Duration) {
		for range n {
			all = append(all, control.Single{At: at, Took: took})
			at += took
		}
	}
	const usual = time.Millisecond
	add(2, 300*usual)
	add(3, usual) // lucky ones
	add(20, 10*usual)
	slow := at
	require.Negative(t, recoveryTime(all, usual))
	add(30, usual)
	add(1, 50*usual) // such things happen
	add(30, usual)
	require.Equal(t, slow, recoveryTime(all, usual))
}

func TestViolatedOverloadGuaranteesAreReported(t *testing.T) {
	good := overloaded{overload: overloads[0], best: 100, goodput: 90, terms: [2]uint64{3, 3},
		peaks: []control.Peak{{Resident: 1 << 20}}, back: time.Millisecond}
	slow, late, elected, fat := good, good, good, good
	slow.goodput, late.back, elected.terms[1], fat.peaks = 50, -1, 4, []control.Peak{{Resident: 2 << 30}}
	require.NoError(t, judge([]overloaded{good, slow, good, late, good}), "one round may be disturbed")
	for want, bad := range map[string]overloaded{
		"goodput": slow, "latency": late, "term": elected, "memory": fat,
	} {
		require.ErrorContains(t, judge([]overloaded{bad}), want)
	}
	require.ErrorContains(t, judge([]overloaded{good, elected, good}), "term", "in any round")
	var out strings.Builder
	require.NoError(t, writeOverloads(&out, []overloaded{good}))
	require.Contains(t, out.String(), "| 128 B at the leader | 100 (0) |")
}
