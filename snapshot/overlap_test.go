package snapshot_test

import (
	"crypto/sha256"
	"hash"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/snapshot"
)

type overlappable interface {
	Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool)
}

// The file system in memory counts the writeback of each piece as a sync too.
func TestLargeFileIsSyncedInStepsOnlyWhileTheLogIsIdle(t *testing.T) {
	slow.Test(t)
	const pieces = 17 * 4
	data := noise(1, 17*chunk)
	begin := func(files *vfs.Mem, idle bool) (*snapshot.Files, snapshot.Writer) {
		s := open(t, files, "s")
		w, err := s.Create(metaAt(at(1)))
		require.NoError(t, err)
		w.(overlappable).Overlap(sha256.New, func() bool { return idle })
		return s, w
	}
	for idle, syncs := range map[bool]int{false: pieces, true: pieces + 1} {
		source, target := mem(1), mem(2)
		from, w := begin(source, idle)
		_, err := w.Write(data)
		require.NoError(t, err)
		meta, err := w.Commit()
		require.NoError(t, err)
		require.EqualValues(t, syncs, source.Count(vfs.OpSyncData), "the save")

		to := open(t, target, "s")
		in, err := to.Install(meta)
		require.NoError(t, err)
		in.(overlappable).Overlap(sha256.New, func() bool { return idle })
		transfer(t, from, in, nil)
		_, err = in.Commit()
		require.NoError(t, err)
		require.EqualValues(t, syncs, target.Count(vfs.OpSyncData), "the install")
		requireState(t, state{"": data}, to, at(1))
	}

	files := mem(3)
	s, w := begin(files, true)
	files.Fail(vfs.OpSyncData, 16*4+1, syscall.EIO)
	_, err := w.Write(data)
	require.ErrorIs(t, err, syscall.EIO)
	_, err = w.Commit()
	require.ErrorIs(t, err, syscall.EIO, "a later sync could succeed without the lost pages")
	require.Empty(t, s.All())
}

func TestFailedSyncInStepsDiscardsTheInstall(t *testing.T) {
	slow.Test(t)
	source := mem(1)
	from := open(t, source, "s")
	meta := mustSave(t, source, from, at(1), state{"": noise(1, 21*chunk)})
	for name, resumes := range map[string]bool{"new": false, "resumed": true} {
		t.Run(name, func(t *testing.T) {
			files := mem(2)
			to := open(t, files, "s")
			if resumes {
				in, err := to.Install(meta)
				require.NoError(t, err)
				transfer(t, from, in, func(c fileChunk) bool { return c == fileChunk{0, 20} })
				require.NoError(t, in.Close())
			}
			in, err := to.Install(meta)
			require.NoError(t, err)
			in.(overlappable).Overlap(sha256.New, func() bool { return true })
			files.Fail(vfs.OpSyncData, 16*4+1, syscall.EIO)
			for request, ok := in.NextRequest(); ok; request, ok = in.NextRequest() {
				reply, _ := from.Serve(0, request, nil)
				err = in.HandleReply(request, reply)
			}
			require.ErrorIs(t, err, syscall.EIO)
			_, err = in.Commit()
			require.ErrorIs(t, err, syscall.EIO)
			require.NoError(t, in.Close())
			require.Empty(t, list(t, files, "s"), "a later sync could succeed without the lost pages")
		})
	}
}

// contraryHash has another sum than SHA-256.
type contraryHash struct{ hash.Hash }

func (h contraryHash) Sum(b []byte) []byte {
	b = h.Hash.Sum(b)
	b[0] ^= 1
	return b
}

func TestInstallIsJudgedByTheHashOfTheHost(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	in, err := to.Install(mustSave(t, files, from, at(1), state{"": noise(1, 20)}))
	require.NoError(t, err)
	in.(overlappable).Overlap(func() hash.Hash { return contraryHash{sha256.New()} }, func() bool { return true })
	for request, ok := in.NextRequest(); ok; request, ok = in.NextRequest() {
		reply, _ := from.Serve(0, request, nil)
		err = in.HandleReply(request, reply)
	}
	require.ErrorContains(t, err, "does not match the manifest")
	require.False(t, in.Done())
	require.NoError(t, in.Close())
}
