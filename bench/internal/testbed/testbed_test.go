package testbed

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMkdirTempLeavesNothingAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	_, err := Dirs{dir, dir, filepath.Join(dir, "missing")}.MkdirTemp("run-")
	require.ErrorIs(t, err, os.ErrNotExist)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestBadLimitsAreRefused(t *testing.T) {
	for _, text := range []string{"", "100 10", "100 10 50", "0 10 1ms", "100 -1 1ms", "100 10 -1ms", "100 10 1ms 5"} {
		_, err := parseLimits(text)
		require.Error(t, err, text)
	}
}

func FuzzLimits(f *testing.F) {
	f.Add("100 10 50ms\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if limits, err := parseLimits(text); err == nil {
			again, err := parseLimits(limits.encode())
			require.NoError(t, err)
			require.Equal(t, limits, again)
		}
	})
}

func TestFindParentKnowsBothVersions(t *testing.T) {
	root := t.TempDir()
	parent, err := findParent(root, "5:cpu:/\n4:memory:/a/b\n0::/\n", "memory")
	require.NoError(t, err)
	require.Equal(t, filepath.Join(root, "memory/a/b"), parent)

	_, err = findParent(root, "0::/a/b\n", "memory")
	require.ErrorContains(t, err, "memory controller")

	require.NoError(t, os.MkdirAll(filepath.Join(root, "a/b"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(root, "a/cgroup.subtree_control"), []byte("cpu memory\n"), 0o644))
	parent, err = findParent(root, "0::/a/b\n", "memory")
	require.NoError(t, err)
	require.Equal(t, filepath.Join(root, "a"), parent)
}
