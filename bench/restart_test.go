package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The run fails unless every restart applies all commands.
func TestRestartOfAHost(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	var out strings.Builder
	dir := t.TempDir()
	require.NoError(t, run([]string{
		restartCommand, "-groups", "5", "-logs", "1000x20", "-rounds", "1", "-baseline", self, "-dir", dir,
	}, strings.NewReader(""), &out, io.Discard))
	require.Regexp(t, `\| 20 x 1,000 bytes \| quick \| baseline \| [\d.]+ s \| [\d.]+ s \|  \|`, out.String())
	require.Regexp(t, `\| stuck \| jraft \|  \|  \| \d+ \| \d+ \| [1-9]\d* \|`, out.String())
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
