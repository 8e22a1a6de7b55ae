package inspect

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// largeDisk is a store that can be linked, and that claims to have 300 MiB. In memory, such a state gets a snapshot every 20
// minutes.
type largeDisk struct {
	kv.Files
	fakeDisk
	t   *testing.T
	dir string
	// isEmptied may be nil.
	isEmptied *atomic.Bool
}

func (d largeDisk) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	if name, err := os.ReadFile(filepath.Join(o.CopyOf, "link")); err == nil {
		o.CopyOf = string(name)
	}
	d.dir = o.Dir
	o.Opened(d)
	return d.fakeDisk.OpenStore(ctx, o)
}

func (d largeDisk) Verify(context.Context) error { return nil }

func (d largeDisk) Stats() kv.Stats {
	if d.isEmptied != nil && d.isEmptied.Load() {
		return kv.Stats{}
	}
	return kv.Stats{RawBytes: 300 << 20}
}

// Link leaves the name of a copy in dir, because dir will be renamed.
func (d largeDisk) Link(dir string) error {
	name := d.t.TempDir()
	if _, err := d.Engine.OpenStore(d.t.Context(), kv.Options{Dir: name, CopyOf: d.dir}); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "link"), []byte(name), 0o600)
}

func TestLargeStateOnDiskReachesAsFarAsInMemory(t *testing.T) {
	slow.Test(t)
	archiveTest(t, func(t *testing.T, a *shopApp, dir string) {
		disk, o := largeDisk{fakeDisk: fakeDisk{&kvtest.Disk{}}, t: t}, a.soleVoter(dir)
		o.State = disk
		s := &shopOnDisk{shopApp: a, t: t, n: startWith(t, o)}
		// Take away the beginning of the log, which leads from the empty state to any moment.
		a.age(t, s.n, 2)
		require.NoError(t, s.n.Stop(t.Context()))
		require.NoError(t, os.Remove(archivedIn(t, dir)[0]))

		for teas := 1; teas <= 12; teas++ {
			o.StateMachine = a.NewMachine()
			s.n = startWith(t, o)
			s.stock("tea")
			s.snapshot()
			time.Sleep(5 * time.Minute)
			reach := time.Since(s.n.Metrics().EarliestState)
			require.NoError(t, s.n.Stop(t.Context()))
			if teas < 9 {
				continue
			}
			require.InDelta(t, 33, reach.Minutes(), 13)
			moment := time.Now().Add(-22 * time.Minute).Format(time.RFC3339)
			require.Equal(t, map[string]int{"tea": teas - 4}, s.run(t.Context(), disk, nil, "state", dir, "--before", moment).stock(t))
		}
		kept, err := os.ReadDir(datadir.Dir{Path: dir}.EarlierStates().Path)
		require.NoError(t, err)
		require.Len(t, kept, 2)
	})
}

func TestCheckpointBetweenASnapshotAndItsLinks(t *testing.T) {
	slow.Test(t)
	archiveTest(t, func(t *testing.T, a *shopApp, dir string) {
		disk, o := largeDisk{fakeDisk: fakeDisk{&kvtest.Disk{}}, t: t}, a.soleVoter(dir)
		o.State, o.Snapshot = disk, snapshot.Policy{Keep: 3, TrailingEntries: -1}
		s := &shopOnDisk{shopApp: a, t: t, n: startWith(t, o)}
		for range 4 { // The log loses only whole files, and its first file has 1 MiB.
			do(t, s.n, s.sell.Encode(strings.Repeat("x", 300<<10)))
		}
		var added []raft.Index
		for _, item := range []string{"pot", "tea", "cup"} {
			added = append(added, s.stock(item))
			s.snapshot()
			time.Sleep(time.Minute)
		}
		require.NoError(t, s.n.Stop(t.Context()))
		links, err := filepath.Glob(filepath.Join(datadir.Dir{Path: dir}.EarlierStates().Path, "*", "typed-state", "link"))
		require.NoError(t, err)
		require.Len(t, links, 3)
		// linkLate gives an earlier state the files of the last checkpoint.
		linkLate := func(i int) {
			newest, err := os.ReadFile(links[2])
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(links[i], newest, 0o600))
		}
		run := func(args ...any) output { return s.run(t.Context(), disk, nil, args...) }
		cup := added[2]

		linkLate(1)
		require.Equal(t, map[string]int{"pot": 1, "tea": 1}, run("state", dir, "--before", cup).stock(t))
		require.Equal(t, []string{`add "cup" applied`}, run("log", dir, "--from", cup).commands(t))

		linkLate(0)
		require.ErrorContains(t, run("state", dir, "--before", cup).err, fmt.Sprint("the one before entry ", cup+1))
	})
}

func TestLargeDeletionDoesNotShortenTheWayBack(t *testing.T) {
	slow.Test(t)
	archiveTest(t, func(t *testing.T, a *shopApp, dir string) {
		disk, o := largeDisk{fakeDisk: fakeDisk{&kvtest.Disk{}}, t: t, isEmptied: new(atomic.Bool)}, a.soleVoter(dir)
		o.State = disk
		s := &shopOnDisk{shopApp: a, t: t, n: startWith(t, o)}
		a.age(t, s.n, 2)
		require.NoError(t, s.n.Stop(t.Context()))
		// A member takes a file's size from its name. This size is within the limit only for a large state.
		small := archivedIn(t, dir)[0]
		f, _ := logarchive.Parse(filepath.Base(small))
		f.Bytes = 1200 << 20
		large := filepath.Join(dir, "log", f.Name())
		require.NoError(t, os.Rename(small, large))
		states, err := filepath.Glob(filepath.Join(datadir.Dir{Path: dir}.EarlierStates().Path, "*"))
		require.NoError(t, err)

		o.StateMachine = a.NewMachine()
		s.n = startWith(t, o)
		time.Sleep(time.Minute)
		disk.isEmptied.Store(true)
		for range 3 {
			s.stock("tea")
			s.snapshot()
			time.Sleep(time.Minute)
		}
		require.FileExists(t, large)
		require.DirExists(t, states[0])

		require.NoError(t, s.n.Stop(t.Context()))
		o.StateMachine = a.NewMachine()
		startWith(t, o)
		time.Sleep(time.Minute)
		require.FileExists(t, large)
	})
}

// A member with Options.Store or Options.Snapshots adds no earlier states. Those that it has still contain deleted data.
func TestEarlierStatesExpireBesideAnOwnStore(t *testing.T) {
	slow.Test(t)
	for name, isReadable := range map[string]bool{"readable": true, "unreadable": false} {
		t.Run(name, func(t *testing.T) {
			archiveTest(t, func(t *testing.T, a *shopApp, dir string) {
				o := a.soleVoter(dir)
				o.State = largeDisk{fakeDisk: fakeDisk{&kvtest.Disk{}}, t: t}
				s := &shopOnDisk{shopApp: a, t: t, n: startWith(t, o)}
				s.stock("tea")
				s.snapshot()
				require.NoError(t, s.n.Stop(t.Context()))
				states := filepath.Join(datadir.Dir{Path: dir}.EarlierStates().Path, "*")
				kept, _ := filepath.Glob(states)
				require.Len(t, kept, 1)
				if !isReadable {
					// This stands for any error of a read, such as a lack of file descriptors.
					require.NoError(t, os.Rename(filepath.Join(kept[0], "snapshot"), filepath.Join(kept[0], "away")))
					require.NoError(t, os.Chtimes(kept[0], time.Time{}, time.Now()))
				}
				time.Sleep(35*24*time.Hour - 30*time.Minute)
				log, err := logmanager.OpenDir(filepath.Join(dir, "log"), logmanager.SegmentOptions{Cluster: o.Cluster, Peer: o.ID})
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, log.Close()) })
				o.StateMachine, o.Store, o.ArchiveAge, o.ElectionTimeout = a.NewMachine(), log, 0, time.Minute

				startWith(t, o)

				time.Sleep(time.Minute)
				kept, _ = filepath.Glob(states)
				require.Len(t, kept, 1)
				time.Sleep(time.Hour)
				kept, _ = filepath.Glob(states)
				require.Empty(t, kept)
			})
		})
	}
}
