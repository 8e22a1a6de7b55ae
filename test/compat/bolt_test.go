package compat

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongShrunkBoltLog: this checkout shrinks a bbolt log that the last release has filled, and the release continues it.
func TestLongShrunkBoltLog(t *testing.T) {
	long(t)
	old, current := lastRelease.source(t).buildTestdata(t, ".", "bolt"), checkout(t).buildTestdata(t, ".", "bolt")
	path, appended := filepath.Join(t.TempDir(), "log.db"), 0
	run := func(program, command string, entries int) (mebibytes int) {
		var last int
		_, err := fmt.Sscan(output(t, ".", program, path, command), &last, &mebibytes)
		require.NoError(t, err)
		appended += entries
		require.Equal(t, appended, last)
		return mebibytes
	}
	for range 2 {
		run(old, "burst", 2048)
		if size := run(current, "burst", 2048); runtime.GOOS != "windows" {
			require.Less(t, size, 4)
		}
		run(old, "append", 50)
		run(current, "append", 50)
	}
}

// TestLongStoresStored: this checkout obeys the record of the stores that each release has written, and continues its
// shrunk bbolt log. Then the last release takes both back. testdata/stores says what is stored.
func TestLongStoresStored(t *testing.T) {
	long(t)
	continueRounds(t, "stores.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "stores"))
	})
}
