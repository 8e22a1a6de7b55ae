package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain makes the test's own binary the program of the groups.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == groupCommand {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestEveryRowIsMeasuredBesideABaseline(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	var out strings.Builder
	dir := t.TempDir()

	err = run([]string{"-records", "2500", "-rounds", "1", "-time", "20ms", "-dir", dir, "-baseline", self}, &out, io.Discard)

	require.NoError(t, err)
	for _, r := range rows {
		require.Regexp(t, `\| `+r.state+` \| `+r.name+` \| [\d,.]+ \([\d,.]+\) \|.* \d+\.\d\d \|\n`, out.String())
	}
	left, _ := os.ReadDir(dir)
	require.Empty(t, left)
}
