package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongReusedSegments: a release continues a log whose writer died while it was overwriting an
// old segment, and the other way round.
func TestLongReusedSegments(t *testing.T) {
	long(t)
	eachRelease(t, func(t *testing.T, r release) {
		old, current := r.source(t).buildTestdata(t, ".", "log"), checkout(t).buildTestdata(t, ".", "log")
		dir := t.TempDir()
		require.Equal(t, "0", output(t, dir, current, dir))
		last, err := os.ReadFile(filepath.Join(dir, "log-00000009.seg"))
		require.NoError(t, err)
		if last[507] == 0 {
			t.Skip("segments are not reused on this file system")
		}
		require.NotZero(t, last[1_000_000], "old bytes follow the last batch")
		require.Equal(t, "50", output(t, dir, old, dir))
		require.Equal(t, "100", output(t, dir, current, dir))
		require.Equal(t, "150", output(t, dir, old, dir))
	})
}
