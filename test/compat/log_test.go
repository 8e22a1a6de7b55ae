package compat

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongReusedSegments: the last release continues a log whose writer died while it was overwriting an
// old segment, and the other way round.
func TestLongReusedSegments(t *testing.T) {
	long(t)
	old, current := lastRelease.source(t).buildTestdata(t, ".", "log"), checkout(t).buildTestdata(t, ".", "log")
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
}

// TestLongSameBytes: the last release and this checkout write the same segments for the same history.
func TestLongSameBytes(t *testing.T) {
	long(t)
	write := func(t *testing.T, s source) (segments [][]byte) {
		program, dir := s.buildTestdata(t, ".", "history"), t.TempDir()
		for round := range 5 {
			output(t, dir, program, dir, "0", strconv.Itoa(round))
		}
		names, err := filepath.Glob(filepath.Join(dir, "*.seg"))
		require.NoError(t, err)
		for _, name := range names {
			data, err := os.ReadFile(name)
			require.NoError(t, err)
			segments = append(segments, data)
		}
		return segments
	}
	current := write(t, checkout(t))
	require.Greater(t, len(current), 20)
	old := write(t, lastRelease.source(t))
	require.Equal(t, len(old), len(current), "segments")
	for i := range old {
		require.Equal(t, old[i], current[i], "segment %d", i+1)
	}
}

// TestLongLogTakesTurns: the last release and this checkout continue each other's log, with truncations
// and resets that reach across segments, while segments are removed.
func TestLongLogTakesTurns(t *testing.T) {
	long(t)
	programs := []string{
		lastRelease.source(t).buildTestdata(t, ".", "history"), checkout(t).buildTestdata(t, ".", "history"),
	}
	for seed := 1; seed <= 4; seed++ { // each version gets logs that are closed, and that are not
		dir := t.TempDir()
		for round := range 6 {
			output(t, dir, programs[(seed+round)%2], dir, strconv.Itoa(seed), strconv.Itoa(round))
		}
		require.NoFileExists(t, filepath.Join(dir, "log-00000002.seg"))
	}
}

// TestLongArchiveTakesTurns: the last release and this checkout continue each other's member and Host, whose logs have an archive.
func TestLongArchiveTakesTurns(t *testing.T) {
	long(t)
	old, current := lastRelease.source(t).buildTestdata(t, ".", "archive"), checkout(t).buildTestdata(t, ".", "archive")
	dir := t.TempDir()
	require.Equal(t, "1 1", output(t, dir, old, dir))
	require.Equal(t, "2 2", output(t, dir, current, dir))
	indexes, err := filepath.Glob(filepath.Join(dir, "*", "log", "archive-index"))
	require.NoError(t, err)
	if len(indexes) == 0 {
		t.Skip("nothing was archived, because the disk is tight or has no hard links")
	}
	require.Len(t, indexes, 2)
	require.Equal(t, "3 3", output(t, dir, old, dir))
	require.Equal(t, "4 4", output(t, dir, current, dir))
}
