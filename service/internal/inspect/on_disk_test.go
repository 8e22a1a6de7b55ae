package inspect

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// fakeDisk leaves a file in each store's directory, as a real engine does. It begins no checkpoint by itself.
type fakeDisk struct{ kv.Engine }

func (d fakeDisk) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(o.Dir, "table"), nil, 0o600); err != nil {
		return nil, err
	}
	return d.Engine.OpenStore(ctx, o)
}

// shopOnDisk is a member that keeps its state on disk.
type shopOnDisk struct {
	*shopApp
	t        *testing.T
	n        *node.Node
	disk     *kvtest.Disk
	dir, tmp string
}

// shortLog compacts the log at each snapshot.
var shortLog = snapshot.Policy{Keep: 1, TrailingEntries: -1}

func startOnDisk(t *testing.T, policy snapshot.Policy) *shopOnDisk {
	s := &shopOnDisk{shopApp: newShop(), t: t, disk: &kvtest.Disk{}, dir: t.TempDir(), tmp: t.TempDir()}
	t.Setenv("TMPDIR", s.tmp)
	t.Setenv("TMP", s.tmp) // Windows
	var err error
	s.n, err = node.Start(node.Options{
		ID: "n1", Cluster: "shops", Dir: s.dir, StateMachine: s.NewMachine(), State: fakeDisk{s.disk}, Logger: quiet,
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Transport: transport.NewNetwork(1).Transport("n1:1"),
		Snapshot: policy, ElectionTimeout: 100 * time.Millisecond,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.n.Stop(context.Background()) })
	for range 4 { // The log loses only whole files, and its first file has 1 MiB.
		do(t, s.n, s.sell.Encode(strings.Repeat("x", 300<<10)))
	}
	return s
}

func (s *shopOnDisk) stock(item string) raft.Index { return do(s.t, s.n, s.add.Encode(item)) }

func (s *shopOnDisk) snapshot() {
	_, err := s.n.Snapshot(s.t.Context())
	require.NoError(s.t, err)
}

// stopAfterTwoMarks leaves a mark after the tea, and a cup only in the log.
func (s *shopOnDisk) stopAfterTwoMarks() (tea, cup raft.Index) {
	s.stock("pot")
	s.snapshot()
	tea = s.stock("tea")
	s.snapshot()
	cup = s.stock("cup")
	require.NoError(s.t, s.n.Stop(s.t.Context()))
	return tea, cup
}

// run is like inspect, but for the program with its storage. It requires that no temporary file is left.
func (s *shopOnDisk) run(ctx context.Context, engine kv.Engine, stdin io.Reader, args ...any) output {
	var stdout, stderr strings.Builder
	p := Program{Machine: s.NewMachine().(bridge.Machine), State: engine, Stdin: stdin, Stdout: &stdout, Stderr: &stderr}
	err := p.Run(ctx, commandLine(args))
	left, _ := os.ReadDir(s.tmp)
	require.Empty(s.t, left)
	return output{stdout.String(), stderr.String(), err}
}

func (s *shopOnDisk) onDisk(args ...any) output {
	return s.run(s.t.Context(), fakeDisk{s.disk}, nil, args...)
}

func TestDirectoryOnDisk(t *testing.T) {
	s := startOnDisk(t, shortLog)
	tea, cup := s.stopAfterTwoMarks()
	before, all := fingerprint(t, s.dir), map[string]int{"pot": 1, "tea": 1, "cup": 1}

	require.Equal(t, all, s.onDisk("state", s.dir).stock(t))
	require.Equal(t, map[string]int{"pot": 1, "tea": 1}, s.onDisk("state", s.dir, "--before", cup).stock(t))
	require.ErrorContains(t, s.onDisk("state", s.dir, "--before", tea).err,
		fmt.Sprintf("the one before entry %d, because it has no earlier version of its state on disk", cup))
	require.Contains(t, s.onDisk("log", s.dir).commands(t), `add "cup" applied`)

	backup := s.onDisk("state", s.dir, "--backup", "-")
	require.NoError(t, backup.err)
	require.Equal(t, all, inspectWith(s.App, []byte(backup.stdout), "state", "-").stock(t), "a program in memory reads it")

	require.ErrorIs(t, s.inspect("state", s.dir).err, errNoStorage)
	inMemory := s.inspect("log", s.dir)
	require.Contains(t, inMemory.commands(t), `add "cup"`)
	require.Contains(t, inMemory.stderr, "without --typed-state=memory")
	require.Equal(t, before, fingerprint(t, s.dir))
}

// A checkpoint may be newer than the newest mark. Its commands must not run again.
func TestStateOnDiskAheadOfItsSnapshot(t *testing.T) {
	s := startOnDisk(t, shortLog)
	s.stock("pot")
	s.snapshot()
	marks, older := filepath.Join(s.dir, "snapshot"), t.TempDir()
	require.NoError(t, os.CopyFS(older, os.DirFS(marks)))
	tea := s.stock("tea")
	s.snapshot()
	s.stock("cup")
	require.NoError(t, s.n.Stop(t.Context()))
	require.NoError(t, os.RemoveAll(marks))
	require.NoError(t, os.CopyFS(marks, os.DirFS(older)))

	require.Equal(t, map[string]int{"pot": 1, "tea": 1, "cup": 1}, s.onDisk("state", s.dir).stock(t))
	require.ErrorIs(t, s.onDisk("state", s.dir, "--before", tea).err, raft.ErrCompacted)
	require.Equal(t, []string{`add "tea"`, `add "cup" applied`}, s.onDisk("log", s.dir, "--from", tea).commands(t))
}

func TestEarlierStateOfAMemberOnDisk(t *testing.T) {
	s := startOnDisk(t, snapshot.Policy{})
	s.stock("pot")
	s.stock("jug")
	base := fileWith(t, backUp(t, s.n))
	s.stock("lid")
	tea := s.stock("tea")
	s.snapshot()
	require.NoError(t, s.n.Stop(t.Context()))

	want := map[string]int{"pot": 1, "jug": 1, "lid": 1}
	require.Equal(t, want, s.onDisk("state", s.dir, "--before", tea).stock(t))
	require.Equal(t, want, s.onDisk("state", s.dir, "--before", tea, "--base", base).stock(t))

	s.disk.Damage()
	damaged := s.onDisk("state", s.dir)
	require.Contains(t, damaged.stderr, "warning: the member has its state on disk")
	require.Len(t, damaged.stock(t), 4, "the log still has all commands")
}

func TestStateOnDiskOutlivesTheLog(t *testing.T) {
	for _, lost := range []string{"log", "snapshot"} {
		t.Run(lost, func(t *testing.T) {
			s := startOnDisk(t, shortLog)
			tea, _ := s.stopAfterTwoMarks()
			require.NoError(t, os.RemoveAll(filepath.Join(s.dir, lost)))

			require.ErrorContains(t, s.onDisk("state", s.dir).err, fmt.Sprintf("for the state on disk, use --before %d", tea+1))
			backup := s.onDisk("state", s.dir, "--before", tea+1, "--backup", "-")
			require.NoError(t, backup.err)
			require.Contains(t, backup.stderr, "the log does not lead to the state on disk")

			o := node.Options{ID: "n1", Cluster: "shops", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}}
			_, err := node.Import(o, node.Act(strings.NewReader(backup.stdout)))
			require.NoError(t, err)
			require.Equal(t, map[string]int{"pot": 1, "tea": 1}, s.inspect("state", o.Dir).stock(t))
		})
	}
}

func TestImportRefusesALeftoverStateOnDisk(t *testing.T) {
	s := startOnDisk(t, shortLog)
	s.stock("pot")
	backup := backUp(t, s.n)
	s.stopAfterTwoMarks()
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, "log")))
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, "snapshot")))

	o := node.Options{ID: "n1", Cluster: "shops", Dir: s.dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}}
	_, err := node.Import(o, node.Act(bytes.NewReader(backup)))
	require.ErrorContains(t, err, "it has a state on disk")

	// A member in memory begins another life of the group. The next start on disk must not continue the old state.
	require.NoError(t, start(t, s.App, s.dir).Stop(t.Context()))
	require.False(t, datadir.Dir{Path: s.dir}.HasState())
	kept, _ := filepath.Glob(filepath.Join(s.dir, "typed-state.*", "table"))
	require.Len(t, kept, 1, "it may be the last copy")
}

// spy calls a function when a store is opened.
type spy struct {
	kv.Engine
	opened func(kv.Store) kv.Store
}

func (s spy) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	store, err := s.Engine.OpenStore(ctx, o)
	return s.opened(store), err
}

func TestPipedBackupIsStagedOnDisk(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("finds a file without a name in /proc")
	}
	s := startOnDisk(t, shortLog)
	s.stock("pot")
	backup := backUp(t, s.n)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(backup)
	require.NoError(t, w.Close())

	var staged []byte
	engine := spy{fakeDisk{s.disk}, func(store kv.Store) kv.Store {
		names, _ := filepath.Glob("/proc/self/fd/*")
		names = slices.DeleteFunc(names, func(name string) bool {
			target, _ := os.Readlink(name)
			return !strings.HasPrefix(target, s.tmp) || !strings.HasSuffix(target, " (deleted)")
		})
		require.Len(t, names, 1)
		staged, _ = os.ReadFile(names[0])
		return store
	}}
	require.Equal(t, map[string]int{"pot": 1}, s.run(t.Context(), engine, &packed, "state", "-").stock(t))
	require.Equal(t, backup, staged)
	require.Contains(t, s.onDisk("verify", fileWith(t, backup)).stdout, "this program can restore it")
	require.ErrorIs(t, s.run(t.Context(), engine, bytes.NewReader(backup[:len(backup)-9]), "verify", "-").err, raft.ErrCorrupt)
}

// fullStore is a store whose commits wait until the context ends.
type fullStore struct {
	kv.Store
	ctx context.Context
}

type fullBatch struct {
	kv.Batch
	ctx context.Context
}

func (fullStore) IsFull() bool         { return true }
func (s fullStore) NewBatch() kv.Batch { return fullBatch{s.Store.NewBatch(), s.ctx} }

func (b fullBatch) Commit() error {
	defer b.Discard()
	<-b.ctx.Done()
	return b.ctx.Err()
}

type fullDisk struct{ kv.Engine }

func (d fullDisk) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	store, err := d.Engine.OpenStore(ctx, o)
	return fullStore{store, ctx}, err
}

func TestInterruptAndFullDiskLeaveNoFiles(t *testing.T) {
	s := startOnDisk(t, shortLog)
	s.stock("pot")
	file := fileWith(t, backUp(t, s.n))

	ctx, interrupt := context.WithCancel(t.Context())
	engine := spy{fakeDisk{s.disk}, func(store kv.Store) kv.Store {
		interrupt()
		return store
	}}
	require.ErrorIs(t, s.run(ctx, engine, nil, "state", file).err, context.Canceled)

	err := s.run(t.Context(), fullDisk{s.disk}, nil, "verify", file).err
	require.ErrorIs(t, err, raft.ErrDiskFull)
	require.ErrorContains(t, err, "TMPDIR")
}
