package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The run fails unless all processes, also the killed one, have applied what was acknowledged.
func TestManyGroups(t *testing.T) {
	var out strings.Builder
	dir := t.TempDir()
	require.NoError(t, run([]string{
		"-groups", "10,30", "-cells", "128x32", "-rounds", "1", "-time", "300ms", "-warm", "50ms",
		"-idle", "1ms", "-dir", dir,
	}, strings.NewReader(""), &out, io.Discard))
	require.Contains(t, out.String(), "| 10, jraft | 10, jraft-tcp | 10, dragonboat | 30, jraft |")
	require.Regexp(t, `light load: writes per second( \| [1-9]\d*){4} \|`, out.String())
	require.Regexp(t, `full load: writes per second( \| [1-9][\d,]*){4} \|`, out.String())
	require.Regexp(t, `caught up( \| [\d.]+ s){2} \|  \| [\d.]+ s \|`, out.String())
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
