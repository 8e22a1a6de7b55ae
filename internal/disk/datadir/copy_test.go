package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestCopyLogAmongFilesOfOthers: none of them is taken for the newest segment, which would then be
// linked, and change with the log.
func TestCopyLogAmongFilesOfOthers(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	const newest = "log-00000001.seg"
	require.NoError(t, os.WriteFile(filepath.Join(from, newest), []byte("before"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(from, "saved.seg"), nil, 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(from, "folder.seg"), 0o700))

	require.NoError(t, copyLog(from, to))
	require.NoError(t, os.WriteFile(filepath.Join(from, newest), []byte("after"), 0o600))
	copied, err := os.ReadFile(filepath.Join(to, newest))
	require.NoError(t, err)
	require.Equal(t, "before", string(copied))
}
