package pebblestate

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// filledBatches is the number of batches in the result of filled.
const filledBatches = 12

// filled returns a disk with a closed store that has tables in several levels. It needs a bubble.
func filled(t *testing.T) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewCrashableMem()
	var w writer
	for range 2 {
		s := w.reopen(t, fs)
		require.NoError(t, w.run(s, filledBatches/4))
		require.NoError(t, s.Close())
	}
	require.Greater(t, len(tablesIn(t, fs, testDir)), 1)
	// Otherwise a clone would bring back the files that were removed last.
	require.NoError(t, syncDir(fs, testDir))
	return fs
}

func clone(fs *vfs.MemFS) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: seeded(0)})
}

func filesIn(t *testing.T, fs vfs.FS, dir string) map[string]string {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	files := map[string]string{}
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(dir, name))
		require.NoError(t, err)
		content, err := io.ReadAll(f)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		files[name] = string(content)
	}
	return files
}

func writeFile(t *testing.T, fs vfs.FS, name, content string) {
	t.Helper()
	f, err := fs.Create(fs.PathJoin(testDir, name), vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	_, err = f.Write([]byte(content))
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

func flip(content string, at int) string {
	return content[:at] + string([]byte{content[at] ^ 0x10}) + content[at+1:]
}

func requireSetAside(t *testing.T, fs vfs.FS, openErr error) {
	t.Helper()
	require.ErrorIs(t, openErr, raft.ErrCorrupt)
	require.NotEmpty(t, tablesIn(t, fs, kv.DamagedDir(testDir)))
	s := open(t, fs)
	require.Empty(t, content(t, s))
	require.NoError(t, s.Close())
}

// isDamaged requires that the store from filled either has all its content, or is set aside by the second OpenStore.
func isDamaged(t *testing.T, fs vfs.FS) bool {
	t.Helper()
	s, err := tryOpen(fs)
	if err == nil {
		all, scanErr := entries(s, nil, []byte("z"), false)
		time.Sleep(time.Minute)
		syncErr := s.Sync()
		require.NoError(t, s.Close())
		if scanErr == nil {
			require.Equal(t, contentAfter(filledBatches), all)
		} else {
			require.ErrorIs(t, scanErr, raft.ErrCorrupt)
		}
		if syncErr == nil {
			require.NoError(t, scanErr)
			return false
		}
		require.ErrorIs(t, syncErr, raft.ErrCorrupt)
		_, err = tryOpen(fs)
	}
	requireSetAside(t, fs, err)
	return true
}

func TestDamagedFilesAreFoundOrHarmless(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		intact := filled(t)
		files := filesIn(t, intact, testDir)
		var newestManifest string
		for name := range files {
			if strings.HasPrefix(name, manifestPrefix) {
				newestManifest = max(newestManifest, name)
			}
		}
		for name, content := range files {
			isVital := isTable(name) || name == newestManifest
			fs := clone(intact)
			require.NoError(t, fs.Remove(fs.PathJoin(testDir, name)))
			require.True(t, isDamaged(t, fs) || !isVital, "%s is missing", name)

			var foundFlips int
			for at := len(content) - 1; at >= 0; at -= 1 + len(content)/20 {
				fs = clone(intact)
				writeFile(t, fs, name, content[:at])
				require.True(t, isDamaged(t, fs) || !isVital, "%s is cut at %d", name, at)

				fs = clone(intact)
				writeFile(t, fs, name, flip(content, at))
				if isDamaged(t, fs) {
					foundFlips++
				} else {
					require.NotEqual(t, newestManifest, name, "flipped at %d", at)
				}
			}
			require.True(t, foundFlips > 0 || !isVital, name)
		}
	})
}

func TestVerificationFindsEachFlippedByteThatAReadFinds(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		intact := filled(t)
		name := tablesIn(t, intact, testDir)[0]
		content := filesIn(t, intact, testDir)[name]
		// The metadata and the footer are at the end.
		for at := len(content) - 1; at >= 0; at -= 1 + (len(content)-at)/20 {
			fs := clone(intact)
			writeFile(t, fs, name, flip(content, at))
			writeFile(t, fs, suspectFile, "")
			s, err := tryOpen(fs)
			if err != nil {
				requireSetAside(t, fs, err)
				continue
			}
			require.NoError(t, s.Close())
			require.False(t, isDamaged(t, fs), "flipped at %d", at)
		}
	})
}

func TestCompactionThatMeetsDamageStopsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := filled(t)
		name := tablesIn(t, fs, testDir)[0]
		writeFile(t, fs, name, flip(filesIn(t, fs, testDir)[name], 10))
		failed := make(chan error, 1)
		options := kv.Options{Dir: testDir, Logger: quiet, Failed: func(err error) { failed <- err }}
		s, err := engineOn(fs).OpenStore(t.Context(), options)
		require.NoError(t, err)

		require.ErrorIs(t, new(writer).run(s, maxSublevels), raft.ErrCorrupt)
		require.ErrorIs(t, <-failed, raft.ErrCorrupt)
		require.NoError(t, s.Close())

		_, err = tryOpen(fs)
		requireSetAside(t, fs, err)
	})
}

func TestUnreadableTableIsDamageOnlyIfItStaysSo(t *testing.T) {
	for _, recurs := range []bool{false, true} {
		t.Run(fmt.Sprint("recurs=", recurs), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isBroken atomic.Bool
				mem := filled(t)
				fs := inject(mem, func(op errorfs.Op) error {
					if op.Kind == errorfs.OpFileReadAt && isBroken.Load() {
						return syscall.EIO
					}
					return nil
				})
				s := open(t, fs)
				synctest.Wait()
				isBroken.Store(true)
				_, _, err := s.Get([]byte("number"))
				require.ErrorIs(t, err, syscall.EIO)
				require.NoError(t, s.Close())
				require.Contains(t, filesIn(t, cutPower(mem, seeded(1)), testDir), suspectFile)

				isBroken.Store(recurs)
				s, err = tryOpen(fs)
				if recurs {
					requireSetAside(t, mem, err)
					return
				}
				require.NoError(t, err)
				requirePrefix(t, s, filledBatches, filledBatches)
				require.NoError(t, s.Close())
				require.NotContains(t, filesIn(t, mem, testDir), suspectFile)
			})
		})
	}
}

func TestLackOfAccessIsNeverDamage(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		intact := filled(t)
		writeFile(t, intact, suspectFile, "")
		var calls atomic.Int64
		for n := int64(1); n <= calls.Load()+1; n++ {
			calls.Store(0)
			mem := clone(intact)
			cause := []error{syscall.EACCES, syscall.EMFILE, syscall.ENOMEM}[n%3]
			s, err := tryOpen(inject(mem, func(op errorfs.Op) error {
				if op.Kind != errorfs.OpFileClose && calls.Add(1) >= n {
					return cause
				}
				return nil
			}))
			if err == nil {
				time.Sleep(time.Minute)
				_, err = entries(s, nil, []byte("z"), false)
				require.NoError(t, s.Close())
			}
			if err != nil {
				require.ErrorIs(t, err, cause)
				require.NotErrorIs(t, err, raft.ErrCorrupt)
			}
			require.False(t, isDamaged(t, mem), "call %d", n)
			if n > 1000 {
				t.Fatal("the store repeats a failed call without end")
			}
		}
	})
}

func TestStoreWaitsForFileDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isShort, opensTables atomic.Bool
		s := open(t, inject(filled(t), func(op errorfs.Op) error {
			opens := op.Kind == errorfs.OpOpen || op.Kind == errorfs.OpOpenDir || op.Kind == errorfs.OpCreate
			if opens && (isShort.Load() || (isTable(op.Path) && !opensTables.Load())) {
				return syscall.EMFILE
			}
			return nil
		}))
		time.AfterFunc(time.Minute, func() { opensTables.Store(true) })
		requirePrefix(t, s, filledBatches, filledBatches)
		require.True(t, opensTables.Load(), "the read must have waited")

		w := writer{begun: filledBatches}
		for range maxSublevels {
			isShort.Store(true)
			time.AfterFunc(time.Second, func() { isShort.Store(false) })
			require.NoError(t, w.checkpoint(s))
		}
		requirePrefix(t, s, w.begun, w.begun)

		isShort.Store(true)
		require.ErrorIs(t, w.checkpoint(s), syscall.EMFILE, "a shortage without end stops the store")
		require.NoError(t, s.Close())
	})
}

func TestDamageIsFoundWithoutARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, failed := filled(t), make(chan error, 1)
		options := kv.Options{Dir: testDir, Logger: quiet, Failed: func(err error) { failed <- err }}
		s, err := engineOn(fs).OpenStore(t.Context(), options)
		require.NoError(t, err)
		requirePrefix(t, s, filledBatches, filledBatches)
		time.Sleep(2 * verifyInterval)
		require.Empty(t, failed)

		name := tablesIn(t, fs, testDir)[0]
		writeFile(t, fs, name, flip(filesIn(t, fs, testDir)[name], 10))
		time.Sleep(verifyInterval + time.Minute)

		require.Len(t, failed, 1)
		require.ErrorIs(t, <-failed, raft.ErrCorrupt)
		require.NoError(t, s.Close())
		_, err = tryOpen(fs)
		requireSetAside(t, fs, err)
	})
}

func TestDamagedCopyGivesItsSoundEntriesAndNoStaleOnes(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		// The second table overwrites or deletes two thirds of the first.
		const records = 1500
		intact, r := vfs.NewCrashableMem(), seeded(1)
		s := open(t, intact)
		for round := range 2 {
			b := s.NewBatch()
			for i := range records {
				key := fmt.Appendf(nil, "%04d", i)
				if round == 0 || i%3 == 0 {
					b.Set(key, noise(r, 200))
				} else if i%3 == 1 {
					b.Delete(key)
				}
			}
			require.NoError(t, b.Commit())
			require.NoError(t, s.Sync())
		}
		current := content(t, s)
		require.NoError(t, s.Close())

		for _, name := range tablesIn(t, intact, testDir) {
			table := filesIn(t, intact, testDir)[name]
			for damaged, maxLost := range map[string]int{flip(table, 10): 40, flip(table, len(table)/2): 40, "short": records} {
				fs, gaps := clone(intact), 0
				writeFile(t, fs, name, damaged)
				writeFile(t, fs, suspectFile, "")
				s := openCopy(t, fs, testDir)
				_, err := entries(s, nil, []byte("z"), false)
				require.ErrorIs(t, err, raft.ErrCorrupt)

				require.NoError(t, s.SkipDamage(t.Context(), func() { gaps++ }))

				sound := content(t, s)
				require.Equal(t, 1, gaps)
				require.LessOrEqual(t, len(current)-len(sound), maxLost)
				for _, entry := range sound {
					_, isCurrent := slices.BinarySearch(current, entry)
					require.True(t, isCurrent, "%.6s is stale", entry)
				}
				require.NoError(t, s.Close())
			}
		}
	})
}

func TestCopyWithoutATableGivesTheEntriesOutsideItsSpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, gaps := vfs.NewMem(), 0
		s := open(t, fs)
		set := func(value string, keys ...string) {
			b := s.NewBatch()
			for _, key := range keys {
				b.Set([]byte(key), []byte(value))
			}
			require.NoError(t, b.Commit())
			require.NoError(t, s.Sync())
		}
		set("old", "a", "b", "c", "d", "e")
		set("new", "b", "d")
		current := content(t, s)
		require.NoError(t, s.Close())
		require.NoError(t, fs.Remove(fs.PathJoin(testDir, slices.Max(tablesIn(t, fs, testDir)))))
		before := filesIn(t, fs, testDir)

		copied := openCopy(t, fs, testDir)
		require.ErrorIs(t, copied.Verify(t.Context()), raft.ErrCorrupt)
		require.NoError(t, copied.SkipDamage(t.Context(), func() { gaps++ }))

		require.Equal(t, []string{current[0], current[4]}, content(t, copied))
		require.Equal(t, 1, gaps)
		require.NoError(t, copied.Close())
		require.Equal(t, before, filesIn(t, fs, testDir))
	})
}

func TestNewerFormatIsRefusedAndKept(t *testing.T) {
	for _, name := range []string{"format.2", "marker.format-version.000099.099"} {
		synctest.Test(t, func(t *testing.T) {
			fs := filled(t)
			writeFile(t, fs, name, "")
			before := filesIn(t, fs, testDir)
			_, err := tryOpen(fs)
			require.ErrorIs(t, err, raft.ErrFormat)
			require.NotErrorIs(t, err, raft.ErrCorrupt)
			require.Equal(t, before, filesIn(t, fs, testDir))
		})
	}
}

func TestRestartsLeaveNoFilesBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		var w writer
		for range 30 {
			s := w.reopen(t, fs)
			require.NoError(t, w.run(s, 1))
			require.NoError(t, s.Close())
		}
		names, err := fs.List(testDir)
		require.NoError(t, err)
		require.LessOrEqual(t, len(slices.DeleteFunc(names, isTable)), 9, "%q", names)
	})
}
