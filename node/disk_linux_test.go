package node_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// onTmpfs runs test in virtual time, on a real file system of that size. To mount one, the test
// runs again in a process with namespaces of its own.
func onTmpfs(t *testing.T, size string, test func(t *testing.T, dir string)) {
	const variable = "JRAFT_TEST_MOUNT_POINT"
	if dir := os.Getenv(variable); dir != "" {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
			t.Skip("can't mount a tmpfs:", err)
		}
		synctest.Test(t, func(t *testing.T) { test(t, dir) })
		return
	}
	child := exec.Command(os.Args[0], "-test.v", "-test.timeout=2m", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+t.TempDir())
	child.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := child.CombinedOutput()
	if child.Process == nil || strings.Contains(string(out), "--- SKIP") {
		t.Skipf("this system allows no tmpfs in a user namespace: %v %s", err, out)
	}
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: "+t.Name())
}

// fillDisk takes all free space, as another program might, and returns the file that has it.
func fillDisk(t *testing.T, dir string) string {
	name := filepath.Join(dir, "ballast")
	require.ErrorIs(t, os.WriteFile(name, make([]byte, 16<<20), 0o600), syscall.ENOSPC)
	return name
}

func openBolt(t *testing.T, dir string) *boltlog.Store {
	s, err := boltlog.Open(filepath.Join(dir, "log.db"), boltlog.Options{Peer: "n1"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// startOnStore starts a group of one. A nil store stands for the default.
func startOnStore(t *testing.T, dir string, store logmanager.Store) *node.Node {
	link := transport.NewNetwork(1).Transport("n1:1")
	n, err := node.Start(node.Options{ID: "n1", Dir: dir, Store: store, StateMachine: &tally{},
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Transport: link})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, errors.Join(n.Stop(within(t, time.Minute)), link.Close()))
	})
	return n
}

func TestFileSystemWithoutASize(t *testing.T) {
	onTmpfs(t, "0", func(t *testing.T, dir string) {
		for i, store := range []logmanager.Store{nil, openBolt(t, dir)} {
			n := startOnStore(t, filepath.Join(dir, fmt.Sprint(i)), store)
			for _, size := range []int{1, 1 << 20, 3 << 20} {
				_, err := n.Apply(within(t, time.Minute), make([]byte, size))
				require.NoError(t, err)
			}
			require.EqualValues(t, -1, n.Metrics().LogRoom)
		}
	})
}

// TestBoltLogFillsItsDisk: commands are refused for a moment, and a snapshot makes room again.
func TestBoltLogFillsItsDisk(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		n := startOnStore(t, dir, openBolt(t, dir))
		for i := 1; i <= 600; i++ { // some four times the disk
			command := make([]byte, i*7919%(100<<10))
			r, err := n.Apply(within(t, time.Minute), command)
			if errors.Is(err, raft.ErrDiskFull) {
				require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
				time.Sleep(time.Minute)
				r, err = n.Apply(within(t, time.Minute), command)
			}
			require.NoError(t, err, "command %d", i)
			require.EqualValues(t, i, r.Value)
		}
		require.InDelta(t, 2<<20, n.Metrics().LogRoom, 2<<20)
	})
}

// TestBoltLogOnADiskThatOthersFill: the member refuses commands, but restarts, wins its election
// and serves reads.
func TestBoltLogOnADiskThatOthersFill(t *testing.T) {
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		ctx, snapshots, store := within(t, time.Hour), t.TempDir(), openBolt(t, dir)
		n := startOnStore(t, snapshots, store)
		for range 3 {
			_, err := n.Apply(ctx, make([]byte, 100<<10))
			require.NoError(t, err)
		}
		ballast := fillDisk(t, dir)
		require.NoError(t, errors.Join(n.Stop(ctx), store.Close()))

		n = startOnStore(t, snapshots, openBolt(t, dir))
		_, err := n.Read(ctx)
		require.NoError(t, err)
		_, err = n.Apply(ctx, nil)
		require.ErrorIs(t, err, raft.ErrDiskFull)

		require.NoError(t, os.Remove(ballast))
		time.Sleep(time.Second)
		r, err := n.Apply(ctx, nil)
		require.NoError(t, err)
		require.EqualValues(t, 4, r.Value)
	})
}

// TestBoltWriteContinues: a write that found no space succeeds after a compaction, whether that is
// queued behind it or a part of it.
func TestBoltWriteContinues(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		s, last := openBolt(t, dir), raft.Index(0)
		next := func(n int) []logmanager.Write {
			w := logmanager.Write{Group: "g"}
			for range n {
				last++
				w.Entries = append(w.Entries, raft.Entry{Index: last, Kind: raft.EntryCommand})
			}
			return []logmanager.Write{w}
		}
		require.NoError(t, s.Write(next(50_000)))
		fillDisk(t, dir)

		batch := next(25_000)
		err := s.Write(batch)
		require.ErrorIs(t, err, logmanager.ErrAgain)
		require.ErrorIs(t, err, raft.ErrDiskFull)
		s.Compact("g", 25_000)
		require.NoError(t, s.Write(batch))

		batch = next(25_000)
		batch[0].Compact = 50_000
		require.ErrorIs(t, s.Write(batch), logmanager.ErrAgain)
		require.NoError(t, s.Write(batch))

		require.NoError(t, s.Close())
		stored, err := openBolt(t, dir).Load("g")
		require.NoError(t, err)
		require.Equal(t, []raft.Index{50_000, last}, []raft.Index{stored.Base.Index, stored.Last.Index})
	})
}

func TestBoltLogCreatedOnAFullDisk(t *testing.T) {
	onTmpfs(t, "1m", func(t *testing.T, dir string) {
		ballast := fillDisk(t, dir)
		require.NoError(t, os.Truncate(ballast, int64(1<<20-os.Getpagesize())))
		_, err := boltlog.Open(filepath.Join(dir, "log.db"), boltlog.Options{Peer: "n1"})
		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.NoError(t, os.Remove(ballast))
		openBolt(t, dir)
	})
}
