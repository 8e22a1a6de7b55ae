package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// snapshotsOnRequest takes snapshots on request only, and keeps no entries that they cover. The
// election timeout is long, so that a slow disk does not end a leadership.
func snapshotsOnRequest(o *node.Options) {
	calm(o)
	o.Snapshot.Entries, o.Snapshot.Bytes, o.Snapshot.TrailingEntries = -1, -1, -1
}

// write applies the numbers lo..hi-1.
func (c *cluster) write(n *node.Node, lo, hi int) {
	c.t.Helper()
	var all sync.WaitGroup
	for i := lo; i < hi; i++ {
		all.Add(1)
		n.Submit(number(i), func(_ node.Result, err error) {
			defer all.Done()
			if err != nil {
				c.t.Errorf("write %d: %v", i, err)
			}
		})
	}
	all.Wait()
}

func (c *cluster) snapshot(n *node.Node) raft.SnapshotMeta {
	c.t.Helper()
	meta, err := n.Snapshot(within(c.t, 10*time.Second))
	require.NoError(c.t, err)
	c.eventually(func() bool { return n.Status().Snapshot.Last.Index >= meta.Last.Index })
	return meta
}

func TestRestartFromSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, snapshotsOnRequest)
		c.write(c.leader(), 0, 50)
		meta := c.snapshot(c.leader())
		require.Equal(t, c.leader().Status().Applied, meta.Last.Index)
		require.Len(t, meta.Configuration.Voters, 1)
		require.NotZero(t, meta.Configuration.Index)
		require.Equal(t, meta.Last.Index+1, c.leader().Status().First)
		again := c.snapshot(c.leader())
		require.Equal(t, meta, again, "nothing was applied since")
		require.Equal(t, int64(1), c.machine["n1"].pins.Load())
		c.write(c.leader(), 50, 60)
		before := c.converge()
		for range 2 {
			c.stop("n1")
			c.start("n1")
			require.Equal(t, meta.Last, c.nodes["n1"].Status().Snapshot.Last)
			require.Equal(t, before, c.converge())
			require.Equal(t, int64(10), c.machine["n1"].applies.Load())
			require.Equal(t, int64(1), c.machine["n1"].restores.Load())
		}
	})
}

// smallSegments makes a log of small files, which are soon deleted.
func smallSegments(t *testing.T, dir string) *logmanager.Segments {
	store, err := logmanager.OpenDir(dir, logmanager.SegmentOptions{
		Cluster: "test", Peer: "n1", FirstSegmentBytes: 64 << 10, MaxSegmentBytes: 64 << 10,
	})
	require.NoError(t, err)
	return store
}

// damage changes a byte of a snapshot.
func (c *cluster) damage(id raft.PeerID, last raft.LogID) {
	name := fmt.Sprintf("snap-%020d-%010d", last.Index, last.Term)
	state := filepath.Join(c.dirs[id], "snapshot", name, "state")
	b, err := os.ReadFile(state)
	require.NoError(c.t, err)
	b[len(b)/2] ^= 1
	require.NoError(c.t, os.WriteFile(state, b, 0o600))
}

func TestDamagedSnapshotIsSkipped(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := smallSegments(t, t.TempDir())
		defer func() { require.NoError(t, store.Close()) }()
		c := newCluster(t, 1, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Snapshot.TrailingEntries, o.Store = 15, store
		})
		fill := func(entries int) {
			for range entries {
				_, err := c.leader().Apply(within(t, 10*time.Second), make([]byte, 10_000))
				require.NoError(t, err)
			}
		}
		fill(20)
		older := c.snapshot(c.leader())
		fill(10)
		newer := c.snapshot(c.leader())
		before := c.converge()
		c.eventually(func() bool { // until the log on disk begins after the snapshot
			s, err := store.Load("default")
			return err == nil && s.Base.Index > 0
		})
		c.stop("n1")
		c.damage("n1", newer.Last)
		c.start("n1")
		require.Equal(t, older.Last, c.nodes["n1"].Status().Snapshot.Last)
		require.Equal(t, before, c.converge())
		require.Equal(t, int64(10), c.machine["n1"].applies.Load())
		c.stop("n1")
		c.damage("n1", older.Last)
		_, err := node.Start(c.options("n1"))
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.ErrorContains(t, err, "this is the group's only voter: its state is lost after entry 0")
	})
}

// bytesOn returns the size of all files below a directory.
func bytesOn(t *testing.T, dir string) (total int64) {
	require.NoError(t, filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			total += info.Size()
		}
		return nil // a file may be removed in the meantime
	}))
	return total
}

func TestPolicy(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, policy := range map[string]node.SnapshotPolicy{
		"entries": {Entries: 200, Bytes: -1, TrailingEntries: 50},
		"bytes":   {Entries: -1, Bytes: 200 << 10, TrailingEntries: 50},
		"time":    {Entries: -1, Bytes: -1, Every: 20 * time.Millisecond, TrailingEntries: 50},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			dir := t.TempDir()
			store := smallSegments(t, dir)
			defer func() { require.NoError(t, store.Close()) }()
			c := newCluster(t, 1, func(o *node.Options) {
				calm(o)
				o.Snapshot, o.Store = policy, store
			})
			defer c.stopAll()
			n := c.leader()
			for i := range 2000 {
				_, err := n.Apply(within(t, 10*time.Second), make([]byte, 1000))
				require.NoError(t, err, "%d", i)
				time.Sleep(time.Millisecond)
			}
			c.eventually(func() bool { return n.Status().First > 1500 })
			s := n.Status()
			require.LessOrEqual(t, s.First, s.Last-49, "entries are kept for slow followers")
			c.eventually(func() bool { return bytesOn(t, dir) < 1<<20 }) // of 2 MB
			pins := c.machine["n1"].pins.Load()
			if name != "time" {
				require.Greater(t, pins, int64(6))
				require.Less(t, pins, int64(16))
			}
			snapshots, err := os.ReadDir(filepath.Join(c.dirs["n1"], "snapshot"))
			require.NoError(t, err)
			require.Less(t, len(snapshots), 6)
			j := c.machine["n1"]
			c.eventually(func() bool { return j.releases.Load() == j.pins.Load() })
		})
	}
}

func TestSnapshotsAreJoined(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		entered, gate := make(chan struct{}, 10), make(chan struct{})
		c := newCluster(t, 1, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.StateMachine = &journal{saving: func(context.Context, fsm.SnapshotWriter) error {
				entered <- struct{}{}
				<-gate
				return nil
			}}
		})
		n := c.leader()
		c.write(n, 0, 10)
		metas := make(chan raft.SnapshotMeta, 10)
		take := func() {
			meta, err := n.Snapshot(within(t, 10*time.Second))
			require.NoError(t, err)
			metas <- meta
		}
		go take()
		<-entered
		require.True(t, n.Status().TakingSnapshot)
		for range 3 {
			go take()
		}
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		defer cancel()
		_, err := n.Snapshot(ctx)
		refused(t, err, context.DeadlineExceeded, raft.NotAppended)
		c.write(n, 10, 20) // commands are applied while the snapshot is written
		covering := make(chan raft.SnapshotMeta, 1)
		go func() {
			meta, err := n.Snapshot(within(t, 10*time.Second))
			require.NoError(t, err)
			covering <- meta
		}()
		close(gate)
		first := <-metas
		for range 3 {
			require.Equal(t, first, <-metas)
		}
		require.GreaterOrEqual(t, (<-covering).Last.Index, first.Last.Index+10)
		require.Equal(t, int64(2), c.machine["n1"].pins.Load())
		c.eventually(func() bool { return c.machine["n1"].releases.Load() == 2 })
		require.False(t, n.Status().TakingSnapshot)
		c.converge()
	})
}

func TestSaveFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		boom := errors.New("boom")
		var fail atomic.Bool
		c := newCluster(t, 1, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Snapshot.Entries = 10
			failing := func() error {
				if fail.Load() {
					return boom
				}
				return nil
			}
			o.StateMachine = &journal{
				pinning: failing,
				saving:  func(context.Context, fsm.SnapshotWriter) error { return failing() },
			}
		})
		n := c.leader()
		_, err := n.Snapshot(within(t, 10*time.Second))
		require.NoError(t, err)
		fail.Store(true)
		c.write(n, 0, 100)
		_, err = n.Snapshot(within(t, 10*time.Second))
		refused(t, err, boom, raft.NotAppended)
		fail.Store(false) // the member must retry by itself
		c.eventually(func() bool { return n.Status().Snapshot.Last.Index > 90 })
		c.write(n, 100, 110)
		require.NoError(t, n.Err())
		c.converge()
	})
}

func TestSaverPanics(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, j := range map[string]*journal{
		"pin":  {pinning: func() error { panic("poisoned") }},
		"save": {saving: func(context.Context, fsm.SnapshotWriter) error { panic("poisoned") }},
		"exit": {saving: func(context.Context, fsm.SnapshotWriter) error {
			runtime.Goexit()
			return nil
		}},
		"pin, exit": {pinning: func() error { runtime.Goexit(); return nil }},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 1, func(o *node.Options) { snapshotsOnRequest(o); o.StateMachine = j })
			n := c.leader()
			c.write(n, 0, 10)
			_, err := n.Snapshot(within(t, 10*time.Second))
			refused(t, err, raft.ErrFailed, raft.NotAppended)
			if name == "pin" || name == "save" {
				require.NotContains(t, err.Error(), "poisoned")
				require.ErrorContains(t, n.Err(), "poisoned")
			}
			c.stop("n1")
			if name == "save" || name == "exit" {
				require.Equal(t, int64(1), j.releases.Load())
			}
		})
	}
}

func TestStopDuringSave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		entered := make(chan struct{})
		c := newCluster(t, 1, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.StateMachine = &journal{saving: func(ctx context.Context, w fsm.SnapshotWriter) error {
				close(entered)
				<-ctx.Done()
				return nil // ignores the error
			}}
		})
		n := c.leader()
		c.write(n, 0, 10)
		failed := make(chan error, 1)
		go func() {
			_, err := n.Snapshot(context.Background())
			failed <- err
		}()
		<-entered
		machine := c.machine["n1"]
		c.stop("n1")
		refused(t, <-failed, raft.ErrStopped, raft.NotAppended)
		require.Equal(t, int64(1), machine.releases.Load())
		c.change = snapshotsOnRequest
		c.start("n1")
		require.Zero(t, c.machine["n1"].restores.Load(), "an incomplete snapshot is not restored")
		require.Len(t, c.converge(), 10)
		_, err := n.Snapshot(context.Background())
		refused(t, err, raft.ErrStopped, raft.NotAppended)
	})
}

func TestNothingToSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) { snapshotsOnRequest(o); o.Peers = nil })
		_, err := c.nodes["n1"].Snapshot(within(t, 10*time.Second))
		require.ErrorContains(t, err, "nothing is applied yet")
	})
}

func TestRestoreFailsAtStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, snapshotsOnRequest)
		c.write(c.leader(), 0, 10)
		c.snapshot(c.leader())
		c.stop("n1")
		boom := errors.New("boom")
		for _, fail := range []func(fsm.SnapshotReader) error{
			func(fsm.SnapshotReader) error { return boom },
			func(fsm.SnapshotReader) error { panic(boom) },
		} {
			o := c.options("n1")
			o.StateMachine = &journal{restoring: fail}
			_, err := node.Start(o)
			require.ErrorIs(t, err, boom)
		}
		c.start("n1")
		require.Len(t, c.converge(), 10)
	})
}

// TestReadOfCompactedEntries: the store reports that the entries that the core wants were compacted
// in the meantime. The core asks again.
func TestReadOfCompactedEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, stores := troubledCluster(t, 1, snapshotsOnRequest)
		c.write(c.leader(), 0, 10)
		c.stop("n1")
		var times atomic.Int64
		gone := func() error {
			if times.Add(1) > 3 {
				return nil
			}
			return fmt.Errorf("it is so: %w", raft.ErrCompacted)
		}
		stores["n1"].read.Store(&gone)
		c.start("n1")
		require.Len(t, c.converge(), 10)
		require.Greater(t, times.Load(), int64(3))
	})
}

// shelf is a state machine that stores each command in a file.
type shelf struct {
	dir string
	mu  sync.Mutex
	has []string
}

func (s *shelf) Apply(e raft.Entry) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := fmt.Sprintf("%d", e.Index)
	s.has = append(s.has, name)
	return os.WriteFile(filepath.Join(s.dir, name), e.Data, 0o600)
}

type shelved struct {
	dir string
	has []string
}

func (s *shelf) Snapshot() (fsm.Saver, error) {
	return &shelved{s.dir, s.has[:len(s.has):len(s.has)]}, nil
}
func (s *shelved) Release() {}
func (s *shelved) Save(_ context.Context, w fsm.SnapshotWriter) error {
	for _, name := range s.has {
		if err := w.AddFile("shelf/"+name, filepath.Join(s.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *shelf) Restore(r fsm.SnapshotReader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.has {
		if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
			return err
		}
	}
	s.has = nil
	for _, name := range r.Files() {
		f, err := r.OpenFile(name)
		if err != nil {
			return err
		}
		b, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		name = filepath.Base(name)
		s.has = append(s.has, name)
		if err := os.WriteFile(filepath.Join(s.dir, name), b, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (s *shelf) content(t *testing.T) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]string{}
	for _, name := range s.has {
		b, err := os.ReadFile(filepath.Join(s.dir, name))
		require.NoError(t, err)
		all[name] = string(b)
	}
	return all
}

func TestFiles(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		shelves := map[raft.PeerID]*shelf{}
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			shelves[o.ID] = &shelf{dir: t.TempDir()}
			o.StateMachine = shelves[o.ID]
		})
		lead := c.leader()
		away := c.follower().Status().ID
		c.stop(away)
		c.write(lead, 0, 20)
		meta := c.snapshot(lead)
		require.Equal(t, 20, meta.Files)
		c.write(lead, 20, 25)
		n := c.start(away)
		i, err := n.Read(within(t, 10*time.Second))
		require.NoError(t, err)
		require.Greater(t, i, meta.Last.Index)
		require.Equal(t, shelves[lead.Status().ID].content(t), shelves[away].content(t))
		require.Len(t, shelves[away].has, 25)
		c.eventually(func() bool { return n.Status().Snapshot.Last == meta.Last })
	})
}
