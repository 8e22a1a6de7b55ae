package compat

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongIdleLog: the last release continues a log whose watermark was raised while it was open.
func TestLongIdleLog(t *testing.T) {
	long(t)
	old := lastRelease.source(t).buildTestdata(t, ".", "idle")
	current, dir := checkout(t).buildTestdata(t, ".", "idle"), t.TempDir()
	for i, run := range [][2]string{{current, "2500ms"}, {old, "0"}, {current, "0"}, {old, "0"}} {
		require.Equal(t, strconv.Itoa(10*i), output(t, dir, run[0], dir, run[1]))
	}
}
