package pebblestate

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestBadSettingsAreRefused(t *testing.T) {
	require.ErrorContains(t, kv.CheckForHost(New(Cache(256))), "pebblestate.Cache is 256 bytes")
	_, err := New().OpenStore(t.Context(), kv.Options{})
	require.ErrorContains(t, err, "needs node.Options.Dir")
	for _, bytes := range []int64{-1, 0, 256, 1 << 62} {
		_, err = New(Cache(bytes)).OpenStore(t.Context(), kv.Options{Dir: t.TempDir()})
		require.ErrorContains(t, err, fmt.Sprintf("pebblestate.Cache is %d bytes", bytes))
	}
}

func TestEmptyKeyIsRefused(t *testing.T) {
	s := open(t, vfs.NewMem())
	b := s.NewBatch()
	b.Set([]byte("a"), nil)
	b.Set(nil, nil)
	require.ErrorContains(t, b.Commit(), "empty key")
	require.Empty(t, content(t, s))
	require.NoError(t, s.Close())
}

func TestOversizedBatchIsRefused(t *testing.T) {
	defer func(usual int64) { maxBatchBytes = usual }(maxBatchBytes)
	maxBatchBytes = 1000
	s, large := open(t, vfs.NewMem()), make([]byte, 600)
	for _, change := range []func(kv.Batch){
		func(b kv.Batch) { b.Set([]byte("b"), large) },
		func(b kv.Batch) { b.Delete(large) },
		func(b kv.Batch) { b.DeleteRange(large, []byte("z")) },
	} {
		b := s.NewBatch()
		b.Set([]byte("a"), large)
		change(b)
		require.ErrorContains(t, b.Commit(), "more than 1000 bytes")
	}
	require.Empty(t, content(t, s))
	require.NoError(t, s.Close())
}

func TestDirectoryIsPrivateAndLocked(t *testing.T) {
	options := kv.Options{Dir: filepath.Join(t.TempDir(), "member", "state"), Logger: quiet}
	s, err := New().OpenStore(t.Context(), options)
	require.NoError(t, err)
	for _, dir := range []string{options.Dir, filepath.Dir(options.Dir)} {
		info, err := os.Stat(dir)
		require.NoError(t, err)
		require.True(t, info.Mode().Perm() == 0o700 || runtime.GOOS == "windows", info.Mode())
	}

	_, err = New().OpenStore(t.Context(), options)
	require.ErrorContains(t, err, "can't lock")
	require.NotErrorIs(t, err, raft.ErrCorrupt)
	require.NoError(t, new(writer).checkpoint(s))
	require.NoError(t, s.Close())
}

func TestTempFileIsDeletedByCloseAndByTheNextOpen(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	f, err := s.TempFile()
	require.NoError(t, err)
	for _, part := range []string{"abc", "def"} {
		_, err = f.Write([]byte(part))
		require.NoError(t, err)
	}
	got := make([]byte, 3)
	_, err = f.ReadAt(got, 2)
	require.NoError(t, err)
	require.Equal(t, "cde", string(got))
	crashed := clone(fs)
	require.Contains(t, filesIn(t, crashed, testDir), tempPrefix+"1")

	require.NoError(t, f.Close())
	require.NoError(t, s.Close())
	require.NoError(t, open(t, crashed).Close())
	require.NotContains(t, filesIn(t, fs, testDir), tempPrefix+"1")
	require.NotContains(t, filesIn(t, crashed, testDir), tempPrefix+"1")
}

func TestDeleteRangeGivesTheRoomBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := open(t, fs)
		r := seeded(1)
		// These overlapping batches cause a compaction. Tables in level 0 would stay until the next one.
		for i := range 4 {
			b := s.NewBatch()
			for j := range 1000 {
				b.Set(fmt.Appendf(nil, "old/%03d/%d", j, i), fmt.Append(nil, r.Uint64()))
			}
			require.NoError(t, b.Commit())
			require.NoError(t, s.Sync())
		}
		synctest.Wait()
		before := tablesIn(t, fs, testDir)
		require.Len(t, before, 1)

		b := s.NewBatch()
		b.DeleteRange([]byte("old/"), []byte("old0"))
		require.NoError(t, b.Commit())
		require.NoError(t, s.Sync())
		synctest.Wait()
		require.NotContains(t, tablesIn(t, fs, testDir), before[0])
		require.NoError(t, s.Close())
	})
}

func TestCopyLeavesItsSourceAlone(t *testing.T) {
	withoutLinks := func(op errorfs.Op) error {
		if op.Kind == errorfs.OpLink {
			return syscall.EXDEV
		}
		return nil
	}
	for name, fs := range map[string]vfs.FS{"links": vfs.Default, "copies": inject(vfs.Default, withoutLinks)} {
		t.Run(name, func(t *testing.T) {
			source := t.TempDir()
			s, err := engineOn(fs).OpenStore(t.Context(), kv.Options{Dir: source, Logger: quiet})
			require.NoError(t, err)
			var w writer
			for range 3 {
				require.NoError(t, w.checkpoint(s))
			}
			require.NoError(t, s.Close())
			before := filesIn(t, fs, source)
			require.NoError(t, os.Chmod(source, 0o500))
			defer os.Chmod(source, 0o700)

			options := kv.Options{Dir: t.TempDir(), CopyOf: source, Logger: quiet}
			s, err = engineOn(fs).OpenStore(t.Context(), options)
			require.NoError(t, err)
			requirePrefix(t, s, 3, 3)
			tables := tablesIn(t, fs, options.Dir)
			for range 6 {
				require.NoError(t, w.checkpoint(s))
			}
			require.Subset(t, tablesIn(t, fs, options.Dir), tables, "a few batches must not cause a compaction")
			if runtime.GOOS != "windows" {
				info, err := os.Lstat(filepath.Join(options.Dir, tables[0]))
				require.NoError(t, err)
				require.Equal(t, name == "copies", info.Mode().IsRegular())
			}
			for range maxSublevels {
				require.NoError(t, w.checkpoint(s))
			}
			requirePrefix(t, s, w.begun, w.begun)
			require.NoError(t, s.Close())
			require.Equal(t, before, filesIn(t, fs, source))

			_, err = engineOn(fs).OpenStore(t.Context(), options)
			require.ErrorContains(t, err, "not empty")
		})
	}
}

func TestCopyOfADamagedStoreLeavesItInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := filled(t)
		writeFile(t, fs, tablesIn(t, fs, testDir)[0], "short")
		before := filesIn(t, fs, testDir)
		s := openCopy(t, fs, testDir)
		require.ErrorIs(t, s.Verify(t.Context()), raft.ErrCorrupt)
		require.NoError(t, s.Close())
		require.Equal(t, before, filesIn(t, fs, testDir))
	})
}

func TestNoTableSpansTwoRanges(t *testing.T) {
	s := open(t, vfs.NewMem())
	b := s.NewBatch()
	for number := range uint64(3) {
		for _, key := range []string{"", "a", "b"} {
			b.Set(append(binary.BigEndian.AppendUint64(nil, number), key...), nil)
		}
	}
	require.NoError(t, b.Commit())
	require.NoError(t, s.Sync())

	levels, err := s.(*store).db.SSTables()

	require.NoError(t, err)
	require.Len(t, levels[0], 3)
	require.NoError(t, s.Close())
}

func TestLinksKeepTheirContentWhileTheStoreChanges(t *testing.T) {
	slow.Test(t)
	mem := vfs.NewCrashableMem()
	s := open(t, inject(mem, func(errorfs.Op) error {
		runtime.Gosched()
		return nil
	})).(*store)
	const links = 40
	var w writer
	for i := range links {
		done := make(chan error)
		go func() { done <- w.checkpoint(s) }()
		require.NoError(t, s.Link(fmt.Sprint("/member/", i)))
		require.NoError(t, s.Verify(t.Context()))
		require.NoError(t, <-done)
	}
	require.NoError(t, s.Close())
	require.NoError(t, syncDir(mem, "/member"))

	mem = mem.CrashClone(vfs.CrashCloneCfg{})
	for i := range links {
		s := openCopy(t, mem, fmt.Sprint("/member/", i))
		requirePrefix(t, s, i, i+1)
		require.NoError(t, s.Close())
	}
}
