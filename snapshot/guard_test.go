package snapshot_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/snapshot"
)

func TestGuardOfAnEarlierReleaseIsDeleted(t *testing.T) {
	dir := t.TempDir()
	guard := filepath.Join(dir, "mark-00000000000000000001-9999999999")
	require.NoError(t, os.Mkdir(guard, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(guard, "manifest"), []byte("of another cluster"), 0o600))

	store, err := snapshot.OpenDir(dir, snapshot.Options{Group: "g", Peer: "n1"})

	require.NoError(t, err)
	require.NoError(t, store.Close())
	require.NoDirExists(t, guard)
}
