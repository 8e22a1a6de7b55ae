package snapshot_test

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/snapshot"
)

func TestLazyStoreHasNoDirectoryUntilItIsUsed(t *testing.T) {
	const dir = "groups/g/snapshot"
	want, elsewhere := state{"": []byte("state")}, mem(1)
	source := open(t, elsewhere, "s")
	meta := mustSave(t, elsewhere, source, at(10), want)
	for _, use := range []func(vfs.FS, *snapshot.Files){
		func(files vfs.FS, s *snapshot.Files) { mustSave(t, files, s, at(10), want) },
		func(_ vfs.FS, s *snapshot.Files) { install(t, source, s, meta, nil) },
	} {
		files := mem(2)
		s := open(t, vfs.Lazy(files, dir), dir)
		require.NoError(t, s.Collect(0))
		_, err := files.List("groups")
		require.ErrorIs(t, err, fs.ErrNotExist)

		use(files, s)
		names, err := files.List(dir)
		require.NoError(t, err)
		require.Len(t, names, 1, "there is no lock")
		files.Crash(vfs.KeepNone)
		requireState(t, want, open(t, vfs.Lazy(files, dir), dir), at(10))
	}
}
