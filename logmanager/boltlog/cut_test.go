package boltlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// cutCalls is the number of writes and syncs in a cut.
const cutCalls = 4

// faultyFile fails one of its writes and syncs, and remembers what a power loss may leave at that moment.
type faultyFile struct {
	pageFile
	failAt, calls int
	cause         error

	durable  []byte
	unsynced []sector
}

type sector struct {
	offset int64
	data   []byte
}

func (f *faultyFile) fault(op string) error {
	f.calls++
	if f.calls != f.failAt {
		return nil
	}
	return &fs.PathError{Op: op, Err: f.cause}
}

// WriteAt writes all but the last sector if it fails.
func (f *faultyFile) WriteAt(data []byte, offset int64) (int, error) {
	const sectorSize = 512
	fault := f.fault("write")
	if fault != nil {
		data = data[:(len(data)-1)/sectorSize*sectorSize]
	}
	for at := 0; at < len(data); at += sectorSize {
		f.unsynced = append(f.unsynced, sector{offset + int64(at), data[at:min(at+sectorSize, len(data))]})
	}
	n, err := f.pageFile.WriteAt(data, offset)
	return n, errors.Join(fault, err)
}

func (f *faultyFile) Sync() error {
	if err := f.fault("sync"); err != nil {
		return err
	}
	f.durable, f.unsynced = f.image(func(int) bool { return true }), nil
	return f.pageFile.Sync()
}

// image returns the file after a power loss that some of the unsynced sectors have survived.
func (f *faultyFile) image(survives func(i int) bool) []byte {
	image := bytes.Clone(f.durable)
	for i, s := range f.unsynced {
		if survives(i) {
			copy(image[s.offset:], s.data)
		}
	}
	return image
}

// failCut makes a call of the next cut fail.
func (m *modelled) failCut(call int, cause error) *faultyFile {
	f := &faultyFile{failAt: call, cause: cause, durable: contentOf(m.t, m.path)}
	m.wrapCut = new(func(file pageFile) pageFile {
		f.pageFile, m.wrapCut = file, nil
		return f
	})
	return f
}

func TestPowerLossAtEachCallOfACut(t *testing.T) {
	slow.Test(t)
	for call := 1; call <= cutCalls+1; call++ {
		t.Run(fmt.Sprint(call), func(t *testing.T) {
			m := afterBurst(t, tempLog(t))
			m.idleUntilCut()
			f := m.failCut(call, syscall.EIO)

			err := m.Check()

			if call > cutCalls {
				require.NoError(t, err)
				require.Empty(t, f.unsynced, "the file must not be truncated before the cut is durable")
			} else {
				require.ErrorIs(t, err, syscall.EIO)
				require.ErrorIs(t, m.Write([]logmanager.Write{{Group: "g"}}), syscall.EIO)
			}
			m.verify(m.Store)
			m.verifyImage(f.image(func(int) bool { return false }))
			m.verifyImage(f.image(func(int) bool { return true }))
			m.verifyImage(f.image(func(i int) bool { return i == 0 }))
			m.verifyImage(f.image(func(i int) bool { return i == len(f.unsynced)-1 }))
		})
	}
}

// A copy-on-write file system may lack the space for any write.
func TestFullDiskAtEachCallOfACut(t *testing.T) {
	slow.Test(t)
	for call := 1; call <= cutCalls; call++ {
		t.Run(fmt.Sprint(call), func(t *testing.T) {
			m := afterBurst(t, tempLog(t))
			m.idleUntilCut()
			f := m.failCut(call, syscall.ENOSPC)

			err := m.Check()

			require.Equal(t, call, f.calls)
			m.verifyImage(contentOf(t, m.path))
			if isSync := call%2 == 0; isSync {
				require.ErrorIs(t, err, raft.ErrDiskFull)
				require.NotErrorIs(t, m.Write([]logmanager.Write{{Group: "g"}}), logmanager.ErrAgain)
				return
			}
			require.NoError(t, err)
			m.append("g", 3, 100)
			m.idle(shrinkAfter + 20)
			m.requireShrunk()
			m.verifyImage(contentOf(t, m.path))
		})
	}
}

func TestCutRefusesADamagedList(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, tempLog(t))
	m.idleUntilCut()
	c := &checker{file: m.f}
	meta, err := c.newestMeta(m.used)
	require.NoError(t, err)
	_, err = m.f.WriteAt(order.AppendUint16(nil, 1), int64(order.Uint64(meta[32:]))*c.pageSize+10)
	require.NoError(t, err)

	require.ErrorIs(t, m.Check(), raft.ErrCorrupt)
}

// Every page of the smaller file has exactly one use, and the new list overwrites nothing that the old meta page needs.
func TestPlanCut(t *testing.T) {
	const pageSize = 64 // so that lists take many pages
	cuts := 0
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		pages, oldListPages := 10+r.Uint64N(200), 1+r.Uint64N(5)
		oldList, front, density := 2+r.Uint64N(pages-oldListPages-1), r.Uint64N(pages), r.Float64()
		uses := make([]int, pages)
		var free []uint64
		for id := range pages {
			switch {
			case id >= oldList && id < oldList+oldListPages:
			case id < 2 || (id < front && r.Float64() < density):
				uses[id]++
			default:
				free = append(free, id)
			}
		}

		plan, ok := planCut(pages, pageSize, slices.Clone(free), oldList, oldListPages)

		if !ok {
			continue
		}
		cuts++
		for id := plan.list; id < plan.list+plan.listPages; id++ {
			require.True(t, slices.Contains(free, id), "seed %d", seed)
			uses[id]++
		}
		for _, id := range plan.free {
			uses[id]++
		}
		want := slices.Concat(slices.Repeat([]int{1}, int(plan.pages)), make([]int, pages-plan.pages))
		require.Equal(t, want, uses, "seed %d", seed)
		require.Len(t, plan.encodeList(pageSize), int(plan.listPages*pageSize), "seed %d", seed)
	}
	require.Greater(t, cuts, 1000)
}

// bbolt's own check accepts a cut, also one whose list is so long that it needs the other form of its count.
func TestBboltAcceptsACut(t *testing.T) {
	slow.Test(t)
	const pageSize = 1024
	for _, holePages := range []int{100, manyFree + 1000} {
		path := tempLog(t)
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: pageSize, NoSync: true})
		require.NoError(t, err)
		for _, name := range []string{"hole", "kept", "tail"} {
			require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
				pages := map[string]int{"hole": holePages, "kept": 50, "tail": 2000}[name]
				b, err := tx.CreateBucket([]byte(name))
				return errors.Join(err, b.Put([]byte("key"), make([]byte, pages*pageSize)))
			}))
		}
		require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
			return errors.Join(tx.DeleteBucket([]byte("hole")), tx.DeleteBucket([]byte("tail")))
		}))
		var size int64
		require.NoError(t, db.Update(func(tx *bbolt.Tx) error { size = tx.Size(); return nil }))
		stats := db.Stats()
		require.NoError(t, db.Close())
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		require.NoError(t, err)

		_, err = cutFile(f, size, stats.FreePageN+stats.PendingPageN)

		require.NoError(t, errors.Join(err, f.Close()))
		_, err = check(path)
		require.NoError(t, err)
		db, err = bbolt.Open(path, 0o600, nil)
		require.NoError(t, err)
		require.NoError(t, db.View(func(tx *bbolt.Tx) error {
			require.Less(t, tx.Size(), size-1900*pageSize)
			return <-tx.Check()
		}))
		require.Equal(t, holePages > manyFree, db.Stats().FreePageN > manyFree)
		require.NoError(t, db.Close())
	}
}

func TestReopenNoticesAnotherWriter(t *testing.T) {
	m := openModelled(t, tempLog(t))
	next, err := duplicate(m.f)
	require.NoError(t, err)
	require.ErrorContains(t, m.reopen(next, newFile), "another process has written")
}
