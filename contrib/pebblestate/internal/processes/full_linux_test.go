package processes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestFullDisksLoseNothing(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, states := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !hasOwnMounts(t) {
				return
			}
			// As in production, the memory can take the commands that were accepted before the disk was found to be full.
			g := startGroup(t, func() string { return mountSmallDisk(t) }, states, "--checkpoint=2000000")
			l := g.startLoad()
			l.advance(200)

			// The leader is the worst choice, because it tries each command on its state.
			one := g.anyOnDisk()
			g.await(one.id+" leads", "POST", one.url("/raft/transfer?to="+one.id), nil)
			g.whileFull([]*member{one}, func() {
				l.advance(200)
				g.requireStaleRead(one)
			})
			g.awaitReady()
			l.advance(50)
			g.whileFull(g.members, func() {
				g.awaitRefusal()
				g.requireLinearizableRead()
				for _, m := range g.members {
					g.requireStaleRead(m)
				}
			})
			l.finish()
		})
	}
}

func TestTightDiskGivesUpThePastAndWarnsWhileABackupStillFits(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	if !hasOwnMounts(t) {
		return
	}
	disk := mountSmallDisk(t)
	setFree := func(bytes int64) {
		var s syscall.Statfs_t
		require.NoError(t, syscall.Statfs(disk, &s))
		size := int64(s.Blocks-s.Bfree)*int64(s.Bsize) + bytes
		require.NoError(t, syscall.Mount("tmpfs", disk, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", size)))
	}
	setFree(2 << 30)
	g := startNotes(t, func() string { return disk }, "disk")
	m := g.members[0]
	g.await("a backup is reported", "POST", m.url("/raft/backup/done"), nil)
	time.Sleep(time.Second) // the time of a backup has only whole seconds
	g.writeNotes(0, agedNotes)
	g.takeSnapshots()
	await := func(keepsPast, warns bool) {
		launch.Await(t, fmt.Sprintf("keeping the past is %t, and warning is %t", keepsPast, warns), func() error {
			archived, _ := filepath.Glob(filepath.Join(m.dir, "log", "archive-*"))
			earlier, _ := filepath.Glob(filepath.Join(m.dir, "typed-state.earlier", "*"))
			var status []byte
			err := g.call("GET", m.url("/raft/status"), &status)
			if (archived != nil) != keepsPast || (earlier != nil) != keepsPast || strings.Contains(string(status), "disk-low") != warns ||
				strings.Contains(string(status), "archive-short") == keepsPast {
				return fmt.Errorf("the member has %v and %v, and reports %s", archived, earlier, status)
			}
			return err
		})
	}
	await(true, false)

	setFree(700 << 20)
	await(false, false)
	m.AwaitLog("deleted archived entries early")
	m.AwaitLog("deleted an earlier state early")

	// A backup takes about 7 MiB.
	setFree(15 << 20)
	await(false, true)
	g.backUp(m)
}

func TestTightDiskBesideALogOnItsOwnDisk(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	if !hasOwnMounts(t) {
		return
	}
	disk := mountSmallDisk(t)
	log := filepath.Join(disk, "data", "log")
	require.NoError(t, os.MkdirAll(log, 0o700))
	require.NoError(t, syscall.Mount("tmpfs", log, "tmpfs", 0, "size=2g"))
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(log, syscall.MNT_DETACH)) })
	g := startNotes(t, func() string { return disk }, "disk")
	g.writeNotes(0, 1)
	g.takeSnapshots()
	g.members[0].AwaitLog("deleted an earlier state early")
}

const mountsVariable = "JRAFT_OWN_MOUNTS"

// hasOwnMounts reports whether nobody else sees this process's mounts. If not, it runs the test in such a process.
func hasOwnMounts(t *testing.T) bool {
	if os.Getenv(mountsVariable) != "" {
		return true
	}
	cmd := launch.Rerun(t, mountsVariable+"=1", "TMPDIR="+t.TempDir())
	cmd.Args = append(cmd.Args, "-test.v", "-test.timeout=8m")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Skip("a mount namespace needs root:", err)
	}
	require.NoError(t, err, "%s", out)
	if strings.Contains(string(out), "--- SKIP") {
		t.Skipf("%s", out)
	}
	require.Contains(t, string(out), "--- PASS: "+t.Name())
	return false
}

func mountSmallDisk(t *testing.T) string {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=96m"); err != nil {
		t.Skip("can't mount a small tmpfs:", err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

func (m *member) ballast() string { return filepath.Join(filepath.Dir(m.dir), "ballast") }

// fill takes all room on a member's disk.
func (m *member) fill() error {
	f, err := os.OpenFile(m.ballast(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for block := make([]byte, 64<<10); err == nil; {
		_, err = f.Write(block)
	}
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

// whileFull fills the disks of some members, calls check once a store waits, and then makes room.
func (g *group) whileFull(members []*member, check func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var fillers sync.WaitGroup
	defer fillers.Wait()
	defer cancel()
	for _, m := range members {
		// Take the room of each file that the member deletes, too.
		fillers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				assert.NoError(g.t, m.fill())
			}
			assert.NoError(g.t, os.Remove(m.ballast()))
		})
	}
	launch.Await(g.t, "a store waits for room", func() error {
		for _, m := range members {
			var status []byte
			if g.call("GET", m.url("/raft/status"), &status) == nil && strings.Contains(string(status), "state-waits") {
				return nil
			}
		}
		return errors.New("none does")
	})
	check()
	for _, m := range members {
		require.NoError(g.t, g.call("GET", m.url("/raft/healthz"), nil), "a liveness probe would end %s", m.id)
	}
}

// awaitRefusal waits until the group refuses commands for lack of room. The order is a duplicate, and changes no state.
func (g *group) awaitRefusal() {
	launch.Await(g.t, "commands are refused", func() error {
		err := g.call("POST", g.leader().url("/orders?serial=s0-0&id="+rand.Text()), nil)
		if err != nil && strings.Contains(err.Error(), raft.ErrDiskFull.Error()) {
			return nil
		}
		return fmt.Errorf("the result is %v", err)
	})
}

// requireLinearizableRead asks the leader. A follower that has run out of room early may be unable to catch up.
func (g *group) requireLinearizableRead() {
	var id string
	launch.Await(g.t, "the leader answers a read", func() error { return g.call("GET", g.leader().url("/serials/s0-0"), &id) })
	require.Equal(g.t, "0-0", id)
}

func (g *group) requireStaleRead(m *member) {
	var id string
	g.await(m.id+" answers a stale read", "GET", m.url("/serials/s0-0?stale=true"), &id)
	require.Equal(g.t, "0-0", id)
}
