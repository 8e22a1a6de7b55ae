package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// A busy machine only adds time, so the lower bounds show that there is a delay, and where the
// clients are.
func TestRegionsDelayEveryMessage(t *testing.T) {
	docs := t.TempDir()
	page := filepath.Join(docs, "PERFORMANCE.md")
	require.NoError(t, os.WriteFile(page, []byte("<!-- regions -->\n<!-- /regions -->\n"), 0o600))
	var out bytes.Buffer
	require.NoError(t, run([]string{
		"-regions", "-delay", "60ms", "-time", "500ms", "-warm", "0", "-dir", t.TempDir(), "-write", docs,
	}, nil, &out, io.Discard))
	for label, least := range map[string]float64{
		"read on the leader": 1, "read on a follower": 1, "lease": 1, "write through a follower": 2,
		"writes/s": 0.06,
	} {
		found := regexp.MustCompile(label + ` \| ([\d.]+) `).FindStringSubmatch(out.String())
		require.NotNil(t, found, "%s in\n%s", label, &out)
		got, err := strconv.ParseFloat(found[1], 64)
		require.NoError(t, err)
		require.GreaterOrEqual(t, got, 0.95*least, label) // the histogram rounds
	}
	written, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(written), out.String())
}
