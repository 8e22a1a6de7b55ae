package cluster

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// restoringMachine calls beforeRestore at the start of each Restore.
type restoringMachine struct {
	fsm.StateMachine
	beforeRestore func()
}

func (m restoringMachine) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m restoringMachine) Restore(r fsm.SnapshotReader) error {
	m.beforeRestore()
	return m.StateMachine.Restore(r)
}

// newWardWithDeadVoter returns a cluster whose group g0 is on n1, n2 and the dead process n3. A new replica needs a snapshot.
// Of the processes that start later, n6 is the planner's first choice, because it is in the zone of n3.
func newWardWithDeadVoter(t *testing.T, beforeRestore func(raft.PeerID)) *ward {
	w := newWard(t, 3, 1, func(h *node.HostOptions, o *Options) {
		o.Configure = func(_ string, o *node.Options) {
			o.Snapshot = node.SnapshotPolicy{Entries: 5, TrailingEntries: 1}
			o.StateMachine = restoringMachine{o.StateMachine, func() { beforeRestore(h.ID) }}
		}
	})
	for range 12 {
		w.write()
	}
	w.kill("n3")
	return w
}

// awaitVoter waits until a process has replaced the dead voter of g0.
func (w *ward) awaitVoter(id raft.PeerID, limit time.Duration) {
	w.t.Helper()
	n, _ := w.up["n1"].host.Group(w.up["n1"].dir.group("g0").ID)
	for end := time.Now().Add(limit); ; time.Sleep(time.Second) {
		c := n.Status().Configuration
		if c.IsVoter(id) && !c.IsVoter("n3") {
			return
		}
		require.True(w.t, time.Now().Before(end), "the members are %v, and the repair is at %+v", c, w.status())
	}
}

func TestRepairPassesOverATargetWhoseRestoreHangs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		defer close(ended)
		var restores atomic.Int32
		w := newWardWithDeadVoter(t, func(id raft.PeerID) {
			if id == "n6" {
				restores.Add(1)
				<-ended
			}
		})
		w.start("n6")
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 1, restores.Load(), "the only target is kept")
		require.Contains(t, w.status().Obstacle, "n6")

		w.start("n4")
		w.awaitVoter("n4", 3*time.Minute)
	})
}

func TestSlowRestoreEndsOnTheSecondTarget(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const restoreTime = 15 * deadAfter
		ended := make(chan struct{})
		defer close(ended)
		var restores atomic.Int32
		w := newWardWithDeadVoter(t, func(id raft.PeerID) {
			if id > "n3" {
				restores.Add(1)
				select {
				case <-time.After(restoreTime):
				case <-ended:
				}
			}
		})
		for _, id := range []raft.PeerID{"n4", "n5", "n6"} {
			w.start(id)
		}
		w.awaitVoter("n4", 2*restoreTime)
		require.EqualValues(t, 2, restores.Load())
	})
}

func TestSlowRestoreEndsAlthoughTheDirectoryElectsAnotherLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const restoreTime = 10 * deadAfter
		ended := make(chan struct{})
		defer close(ended)
		var isRestoring atomic.Bool
		w := newWardWithDeadVoter(t, func(id raft.PeerID) {
			switch id {
			case "n6":
				<-ended
			case "n4":
				isRestoring.Store(true)
				select {
				case <-time.After(restoreTime):
				case <-ended:
				}
			}
		})
		w.start("n6")
		w.awaitObstacle("n6")
		w.start("n4")
		for range 180 {
			if !isRestoring.Load() {
				time.Sleep(time.Second)
			}
		}
		require.True(t, isRestoring.Load())

		// The new leader does not know that n6 hangs, and so it gives up n4 once.
		_, err := w.leader().pilot.Node().TransferLeadership(w.minute(), "")
		require.NoError(t, err)
		w.awaitVoter("n4", 5*restoreTime)
	})
}

func TestSlowRestoreEndsAfterTheFirstChoiceHadNoRoom(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const restoreTime = 5 * deadAfter
		ended := make(chan struct{})
		defer close(ended)
		w := newWardWithDeadVoter(t, func(id raft.PeerID) {
			if id == "n4" {
				select {
				case <-time.After(restoreTime):
				case <-ended:
				}
			}
		})
		w.dirs["n6"] = t.TempDir()
		t.Cleanup(vfs.Mount(w.dirs["n6"], logOnlyDisk{vfs.OS()}))
		w.start("n6")
		w.awaitObstacle("n6 can't catch up")

		w.start("n4")
		w.awaitVoter("n4", 8*restoreTime)
	})
}

// logOnlyDisk has no room for snapshots.
type logOnlyDisk struct{ vfs.FS }

func (d logOnlyDisk) Create(name string) (vfs.File, error) {
	if strings.Contains(filepath.ToSlash(name), "/snapshot/") {
		return nil, vfs.ErrNoSpace
	}
	return d.FS.Create(name)
}

func TestRepairPassesOverATargetOnWhichTheSnapshotDoesNotFit(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWardWithDeadVoter(t, func(raft.PeerID) {})
		w.dirs["n6"] = t.TempDir()
		t.Cleanup(vfs.Mount(w.dirs["n6"], logOnlyDisk{vfs.OS()}))
		w.start("n6")
		w.awaitObstacle("n6 can't catch up")
		require.Contains(t, w.status().Obstacle, raft.ErrDiskFull.Error())

		w.start("n4")
		w.awaitVoter("n4", 2*time.Minute)
	})
}
