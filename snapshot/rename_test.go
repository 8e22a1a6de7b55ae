package snapshot_test

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestRenameExportHidesNoDamage(t *testing.T) {
	whole := exported(t, state{"": noise(1, 20), "a": noise(2, 7)})
	importRenamed := func(backup []byte) error {
		s, err := snapshot.Open(mem(1), "snap", snapshot.Options{Group: "renamed", Peer: "n1"})
		require.NoError(t, err)
		r, err := snapshot.RenameExport(bytes.NewReader(backup), "", "renamed")
		if err == nil {
			_, err = s.Import(r)
		}
		return err
	}
	require.NoError(t, importRenamed(whole))
	for i := range whole {
		require.ErrorIs(t, importRenamed(whole[:i]), raft.ErrCorrupt, "cut at %d", i)
		damaged := bytes.Clone(whole)
		damaged[i] ^= 1
		require.Error(t, importRenamed(damaged), "damaged at %d", i)
	}

	cluster, group, err := snapshot.OwnerOfExport(bytes.NewReader(whole))
	require.NoError(t, err)
	r, err := snapshot.RenameExport(bytes.NewReader(whole), "other", "other")
	require.NoError(t, err)
	r, err = snapshot.RenameExport(r, cluster, group)
	require.NoError(t, err)
	back, err := io.ReadAll(r)
	require.NoError(t, err)
	require.Equal(t, whole, back, "nothing but the names changes")
}
