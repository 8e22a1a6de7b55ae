package logmanager_test

import (
	"bytes"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// running is a store of either kind with its goroutines, in virtual time.
type running struct {
	*testing.T
	logmanager.BoundedStore
	files *vfs.Mem
	start func(*vfs.Mem) (logmanager.BoundedStore, error)
	last  raft.Index
	said  bytes.Buffer
}

func whileRunning(t *testing.T, test func(r *running)) {
	for _, shared := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r, o := &running{T: t, files: vfs.NewMem(nil)}, segmentsOf(256<<10)
			o.Logger = slog.New(slog.NewTextHandler(&r.said, nil))
			r.start = func(files *vfs.Mem) (logmanager.BoundedStore, error) {
				if shared {
					return logmanager.StartShared(files, "log", o)
				}
				return logmanager.StartSegments(files, "log", o)
			}
			var err error
			r.BoundedStore, err = r.start(r.files)
			require.NoError(t, err)
			defer r.Close()
			synctest.Sleep(3 * time.Second) // the next segment is ready
			test(r)
		})
	}
}

func (r *running) appendEvery(pause time.Duration, appends int) {
	for range appends {
		r.last++
		one := []raft.Entry{entry(0, r.last, "set color red")}
		require.NoError(r, r.Write([]logmanager.Write{{Group: "g", Entries: one}}))
		time.Sleep(pause)
	}
	synctest.Wait()
}

// lastAfterDamage returns what a restart finds, if the first segment is garbled from an offset on.
func (r *running) lastAfterDamage(from int64) (raft.Index, error) {
	files := r.files.Clone()
	files.Kill()
	f, err := files.Open("log/log-00000001.seg")
	require.NoError(r, err)
	_, err = f.WriteAt(bytes.Repeat([]byte{0xa5}, 4096), from)
	require.NoError(r, err)
	require.NoError(r, f.Close())
	s, err := r.start(files)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	stored, err := s.Load("g")
	return stored.Last.Index, err
}

func TestDamageToTheLastBlockIsNoticed(t *testing.T) {
	for _, pause := range []time.Duration{0, 300 * time.Millisecond} {
		whileRunning(t, func(r *running) {
			r.appendEvery(pause, 65) // they end in the second block
			if pause == 0 {
				synctest.Sleep(2 * time.Second)
			}
			last, err := r.lastAfterDamage(8192)
			require.NoError(r, err, "no batch is there")
			require.Equal(r, r.last, last)
			_, err = r.lastAfterDamage(4096)
			require.ErrorIs(r, err, raft.ErrCorrupt)
		})
	}
}

func TestWatermarkCostsABusyLogNoSync(t *testing.T) {
	whileRunning(t, func(r *running) {
		before := r.files.Count(vfs.OpSyncData)
		r.appendEvery(5*time.Millisecond, 1000)
		require.EqualValues(r, 1000, r.files.Count(vfs.OpSyncData)-before)
		time.Sleep(time.Minute)
		require.EqualValues(r, 1001, r.files.Count(vfs.OpSyncData)-before, "and an idle one just one")
	})
}

func TestWatermarkOfAnIdleLogFails(t *testing.T) {
	whileRunning(t, func(r *running) {
		r.appendEvery(0, 3)
		r.files.Fail(vfs.OpSyncData, 1, syscall.EIO)
		synctest.Sleep(time.Minute)
		require.Equal(r, 1, bytes.Count(r.said.Bytes(), []byte("check the disk")))
		r.appendEvery(2*time.Second, 1)
		_, err := r.lastAfterDamage(512)
		require.ErrorIs(r, err, raft.ErrCorrupt, "the next attempt has worked")
	})
}

func TestRoomOfAnIdleLogFollowsTheDisk(t *testing.T) {
	whileRunning(t, func(r *running) {
		for _, free := range []int64{1 << 30, 200 << 20, 2 << 30} {
			r.files.SetSpace(free)
			synctest.Sleep(time.Second)
			require.InDelta(r, free/2, r.Room(), 1<<20)
		}
	})
}
