package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == measureCommand {
		main()
		return
	}
	os.Exit(m.Run())
}

// A row's process fails if one of its calls fails.
func TestLongEveryRowRuns(t *testing.T) {
	if os.Getenv("JRAFT_LONG") == "" || runtime.GOOS == "windows" {
		t.Skip("needs JRAFT_LONG=1, and a Unix")
	}
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			dir := t.TempDir()
			require.NoError(t, run([]string{"-rows", r.name + ":2", "-rounds=1", "-time=1ms", "-dir", dir}, &out, io.Discard))
			require.Contains(t, out.String(), fmt.Sprintf("| %s | %s: 2 |", r.name, r.unit))
			require.Empty(t, must(os.ReadDir(dir)))
		})
	}
}

func TestRowsAreSelected(t *testing.T) {
	cells, err := selectCells("read, key-struct:8")
	require.NoError(t, err)
	var got []string
	for _, c := range cells {
		got = append(got, fmt.Sprint(c.name, " ", c.size))
	}
	require.Equal(t, []string{"read 1", "read 64", "key-struct 8"}, got)
	for list, want := range map[string]string{"reads": "only write, read,", "read:0": "number of callers", "": "no row"} {
		_, err := selectCells(list)
		require.ErrorContains(t, err, want)
	}
}

func TestRatiosAreThoseOfTheSameRound(t *testing.T) {
	round := func(feature, baseline float64) result { return result{cost{feature, 7}, cost{baseline, 1}} }
	now := []result{round(10, 5), round(40, 20), round(30, 3)}
	earlier := []result{round(20, 1), round(80, 1), round(30, 1)}
	require.Equal(t, "| write | callers: 64 | 30.0 µs | 7 | hashicorp/raft | 5.0 µs | 2.00 | 30.0 µs | 0.50 |\n",
		cell{rows[0], 64}.format([][]result{now, earlier}))
}
