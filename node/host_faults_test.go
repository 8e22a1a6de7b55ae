package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func TestHostLosesOneGroupToAPanic(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		r.found("bad", "good")
		require.Error(t, b.try("bad", []byte("panic")))
		<-b.node("bad").Done()
		b.add("good")
		require.ErrorContains(t, b.node("bad").Err(), "as asked", "a failed member stays listed")
		require.NoError(t, b.Err())

		_, err := b.Start(Options{Group: "bad", StateMachine: &abacus{}})
		require.NoError(t, err)
		b.expect(1, "bad", "good")
	})
}

func TestHostLosesOneGroupToABadWrite(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		r.found("a", "bad", "c")
		require.NoError(t, b.runtime.Engine().AfterWrites(func() error { // the next entry leaves a gap
			return b.runtime.Log().Write([]logmanager.Write{{Seq: 1, Group: "bad", Truncate: 2}})
		}))
		release := b.holdWriter()
		for n := range b.Groups() {
			n.Submit(nil, nil)
			synctest.Wait()
		}
		release()
		synctest.Wait()
		require.ErrorContains(t, b.node("bad").Err(), "refused a write")
		b.expect(1, "a", "c")
	})
}

func TestHostLosesOneGroupToDamage(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b, cmd := r.boxes[0], []byte("a command to be damaged")
		r.found("bad", "good")
		require.NoError(t, b.try("bad", cmd))
		b.add("good")
		time.Sleep(time.Second)
		b.halt()
		files, err := filepath.Glob(filepath.Join(b.options.Dir, "log", "*"))
		require.NoError(t, err)
		for _, name := range files {
			data, err := os.ReadFile(name)
			require.NoError(t, err)
			if at := bytes.Index(data, cmd); at >= 0 {
				data[at]++
				require.NoError(t, os.WriteFile(name, data, 0o600))
			}
		}

		b.open()
		b.start("good", BootstrapDefault)
		_, err = b.Start(r.member("bad", BootstrapDefault))
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.NoError(t, b.Remove(t.Context(), "bad"))
		b.start("bad", BootstrapDefault)
		b.expect(1, "bad", "good")
	}, onRealDisk)
}

func TestHostServesOtherGroupsBesideStuckOnes(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, cmd := r.boxes[0], make([]byte, 1000)
		r.found("good")
		for _, g := range r.found(numberedGroups(3)...) {
			b.node(g).Submit([]byte("hang"), nil)
			for range 100 {
				b.node(g).Submit(cmd, nil)
			}
			_, err := b.node(g).Apply(r.within(time.Second), cmd)
			require.ErrorIs(t, err, raft.ErrBusy)
		}
		require.Less(t, b.runtime.PendingBudget().Used(), b.opts.MaxPendingBytes)
		for range 100 {
			b.node("good").SubmitWait(t.Context(), cmd, nil)
		}
		time.Sleep(time.Minute)
		b.expect(100, "good")

		large := make(chan error, 1)
		go b.node("good").SubmitWait(t.Context(), make([]byte, 16<<10), func(_ Result, err error) {
			large <- err
		})
		time.Sleep(time.Second)
		require.Empty(t, large, "the others hold the room")
		require.ErrorIs(t, b.Remove(r.within(time.Second), "g00000"), context.DeadlineExceeded)
		require.NoError(t, <-large)
		_, err := b.Start(r.member("g00000", BootstrapIfEmpty))
		require.ErrorIs(t, err, ErrGroupInUse)

		require.ErrorIs(t, b.Stop(r.within(time.Second)), context.DeadlineExceeded)
		<-b.Done()
		require.Zero(t, b.runtime.PendingBudget().Used())
	}, func(b *box) { b.options.MaxPendingBytes = minHostPendingBytes })
}

func TestHostFailsWithItsLog(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, broken := r.boxes[0], errors.New("broken disk")
		b.add(r.found("a", "b")...)
		time.Sleep(time.Minute) // until the next segment is prepared
		b.disk.Fail(vfs.OpSyncData, 1, broken)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(b.try("a", nil)))
		<-b.Done()
		require.ErrorIs(t, b.Err(), broken)
		require.ErrorIs(t, b.node("b").Err(), broken)
		_, err := b.Start(r.member("c", BootstrapIfEmpty))
		require.ErrorIs(t, err, raft.ErrFailed)
		b.losePower()
		b.reopen()
		b.expect(1, "a", "b")
	})
}

func TestHostsThatLostTheirVolumesDoNotBootstrap(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := r.found(numberedGroups(5)...)
		r.boxes[0].add(groups...)
		loseVolume := func(b *box) {
			b.halt()
			b.disk = emptyDisk()
			b.open()
			require.Empty(t, slices.Collect(b.Stored()))
			for _, g := range groups {
				b.start(g, BootstrapDefault)
			}
		}
		time.Sleep(time.Second)
		loseVolume(r.boxes[0])
		r.boxes[0].expect(1, groups...)

		r.boxes[2].halt()
		r.boxes[1].halt()
		loseVolume(r.boxes[0])
		loseVolume(r.boxes[1])
		time.Sleep(20 * time.Second)
		for n := range r.boxes[0].Groups() {
			require.Zero(t, n.Status().Last)
		}
	})
}

func TestHostSurvivesAFullDisk(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found(numberedGroups(50)...)
		b.add(groups...)
		b.disk.SetSpace(512 << 10) // another program has taken the rest
		time.Sleep(5 * time.Second)
		for _, g := range groups {
			require.ErrorIs(t, b.try(g, nil), raft.ErrDiskFull)
		}
		b.halt()
		b.reopen()
		b.expect(1, groups...) // after an election in each
		require.NoError(t, b.Remove(t.Context(), groups[0]))

		b.disk.SetSpace(8 << 20)
		time.Sleep(5 * time.Second)
		b.add(groups[1:]...)
		b.expect(2, groups[1:]...)
	}, func(b *box) { b.disk.SetCapacity(8 << 20) })
}

// TestHostFreesSharedLogSpace: the groups want to write twice what the disk holds, all at once, and
// none has enough entries for a snapshot of its own accord.
func TestHostFreesSharedLogSpace(t *testing.T) {
	slow.Test(t)
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found(numberedGroups(40)...)
		results, cmd := make(chan error), make([]byte, 128<<10)
		for _, g := range groups {
			go func() {
				var err error
				for left, tries := 5, 0; left > 0 && tries < 100; tries++ {
					if err = b.try(g, cmd); err == nil {
						left--
					} else {
						time.Sleep(time.Second)
					}
				}
				results <- err
			}()
		}
		var err error
		for range groups {
			err = errors.Join(err, <-results)
		}
		require.NoError(t, err)
		b.expect(5, groups...)
	}, func(b *box) {
		b.files = b.disk
		b.disk.SetCapacity(12 << 20)
	})
}

func TestHostDiskStaysBounded(t *testing.T) { testBusyBesideIdle(t, 50, rackSegment) }

func TestLongHostDiskStaysBounded(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs 10,000 groups; set JRAFT_LONG=1")
	}
	testBusyBesideIdle(t, 9999, 2<<20)
}

// testBusyBesideIdle writes 50 segments in one group.
func testBusyBesideIdle(t *testing.T, idle int, segment int64) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found(numberedGroups(idle)...)
		b.add(groups...)
		require.NoError(t, b.node(groups[0]).Stop(t.Context()))
		r.found("busy")
		require.NoError(t, b.node("busy").Tune(Tuning{Snapshot: SnapshotPolicy{
			Entries: 16, TrailingEntries: 8,
		}}))
		cmd := make([]byte, segment/8)
		for range 400 {
			require.NoError(t, b.try("busy", cmd))
			time.Sleep(100 * time.Millisecond)
			require.Less(t, b.runtime.Log().Usage().Bytes, 20*segment)
		}
		b.losePower()
		b.reopen()
		b.expect(1, groups...)
		b.expect(400, "busy")
	}, func(b *box) { b.segment = segment })
}
