package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestHostsKeepAllGroupsThroughALossOfPower(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := r.found(numberedGroups(20)...)
		for i, b := range r.boxes {
			b.add(groups...)
			_, err := b.node(groups[i]).Snapshot(t.Context())
			require.NoError(t, err)
		}
		for _, b := range r.boxes {
			b.losePower()
		}
		for _, b := range r.boxes {
			b.reopen()
		}
		for _, b := range r.boxes {
			require.Equal(t, groups, slices.Collect(b.Stored()))
			b.expect(3, groups...)
		}
	})
}

// holdWriter keeps the log's writer busy until release is called.
func (b *box) holdWriter() (release func()) {
	gate := make(chan struct{})
	go func() { _ = b.runtime.Engine().AfterWrites(func() error { <-gate; return nil }) }()
	synctest.Wait()
	return func() { close(gate) }
}

func TestHostStartsGroupsWithoutWaitingForTheDisk(t *testing.T) {
	inRack(t, 2, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], numberedGroups(100)
		release := b.holdWriter()
		for _, g := range groups {
			require.Len(t, b.start(g, BootstrapIfEmpty).Status().Configuration.Voters, 2)
		}
		time.Sleep(3 * time.Second)
		require.Zero(t, r.net.Stats(), "a member says nothing before its incarnation is durable")
		release()
		synctest.Wait()
		require.Equal(t, groups, b.runtime.Log().Groups())
		require.EqualValues(t, 1, b.runtime.Engine().Stats().Syncs)
	})
}

func TestHostSyncsSnapshotFoldersBeforeItStartsGroups(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found(numberedGroups(10)...)
		syncsOf := func(f func()) int {
			before := b.disk.Count(vfs.OpSyncDir)
			f()
			time.Sleep(5 * time.Second)
			return int(b.disk.Count(vfs.OpSyncDir) - before)
		}
		snapshot := func(g raft.GroupID) raft.LogID {
			b.add(g)
			meta, err := b.node(g).Snapshot(t.Context())
			require.NoError(t, err)
			return meta.Last
		}
		for _, g := range groups {
			snapshot(g)
		}
		time.Sleep(5 * time.Second) // the Host records the life IDs of its new groups
		b.halt()
		require.Greater(t, syncsOf(b.open), len(groups))
		for _, g := range groups {
			require.Zero(t, syncsOf(func() { b.start(g, BootstrapDefault) }))
		}
		require.NoError(t, b.node(groups[0]).Stop(t.Context()))
		require.Equal(t, 1, syncsOf(func() { b.start(groups[0], BootstrapDefault) }))

		last := snapshot(groups[1])
		b.losePower()
		b.reopen()
		require.Equal(t, last, b.node(groups[1]).Status().Snapshot.Last)
	})
}

func TestHostStartsOneMemberForEachGroup(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("b", "a")...)
		require.Equal(t, []*Node{b.node("a"), b.node("b")}, slices.Collect(b.Groups()))
		_, err := b.Start(r.member("a", BootstrapDefault))
		require.ErrorIs(t, err, ErrGroupInUse)

		require.NoError(t, b.node("a").Stop(t.Context()))
		_, runs := b.Group("a")
		require.False(t, runs)
		b.add("b")
		_, err = b.Start(r.member("c", BootstrapIfEmpty))
		require.ErrorIs(t, err, ErrTooManyGroups, "a stopped group counts")
		require.Equal(t, []raft.GroupID{"a", "b"}, slices.Collect(b.Stored()))
		b.start("a", BootstrapDefault)
		b.expect(1, "a")
		require.NoError(t, b.Remove(t.Context(), "b"))
		r.found("c")

		require.NoError(t, b.Stop(t.Context()))
		require.NoError(t, b.Stop(t.Context()))
		require.NoError(t, b.Err())
		_, err = b.Start(r.member("a", BootstrapDefault))
		require.ErrorIs(t, err, raft.ErrStopped)
		require.ErrorIs(t, b.Remove(t.Context(), "a"), raft.ErrStopped)
		require.Zero(t, b.disk.OpenFiles())
	}, func(b *box) { b.options.MaxGroups = 2 })
}

func TestHostRefusesOptions(t *testing.T) {
	_, err := NewHost(HostOptions{ElectionTimeout: 1, MaxPendingBytes: -1, MaxGroups: 1 << 20})
	for _, field := range []string{
		"ID", "Dir", "Transport", "ElectionTimeout", "MaxPendingBytes", "MaxGroups",
	} {
		require.ErrorContains(t, err, "HostOptions."+field)
	}
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		n := b.start("g", BootstrapIfEmpty)
		o := n.opts
		o.Group, o.Cluster, o.Store, o.Snapshots = liveness.Group, "c", b.runtime.Log(), &snapshot.Files{}
		o.MaxCommandBytes = 33 << 20
		_, err := b.Start(o)
		for _, field := range []string{
			"ID", "Cluster", "Dir", "Store", "Snapshots", "Transport", "Logger",
			"ElectionTimeout", "HeartbeatInterval", "SuspicionTimeout",
		} {
			require.ErrorContains(t, err, "Options."+field+" must be zero")
		}
		require.ErrorContains(t, err, "reserved")
		require.ErrorContains(t, err, "a quarter of HostOptions.MaxPendingBytes")
		_, err = b.Start(r.member("", BootstrapIfEmpty))
		require.ErrorContains(t, err, "Options.Group")

		require.ErrorContains(t, n.Tune(Tuning{ElectionTimeout: time.Minute}), "all groups of the Host")
		require.NoError(t, n.Tune(Tuning{Snapshot: SnapshotPolicy{Entries: 10}}))
		require.Equal(t, 2*time.Second, n.replica.ElectionTimeout())
	}, func(b *box) { b.options.ElectionTimeout = 2 * time.Second })
}

func TestHostDoesNotUseGroupIDsAsPaths(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found("..", "a", "A", "log")
		folders := func() []os.DirEntry {
			list, err := os.ReadDir(filepath.Join(b.options.Dir, "groups"))
			require.NoError(t, err)
			return list
		}
		b.add(groups...)
		require.Empty(t, folders())
		for n := range b.Groups() {
			_, err := n.Snapshot(t.Context())
			require.NoError(t, err)
		}
		require.NoError(t, b.Remove(t.Context(), ".."))
		require.Len(t, folders(), 3)
		require.DirExists(t, filepath.Join(b.options.Dir, "groups", "ca978112ca1bbdcafac231b39a23dc4d"),
			"the name of a's folder is part of the format")
		b.halt()
		b.reopen()
		b.expect(1, groups[1:]...)
	}, onRealDisk)
}

func TestHostAndStartShareAGroupButNoDirectory(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		other := r.boxes[2].options
		r.boxes[2].halt()
		o := r.member("g", BootstrapDefault)
		o.ID, o.Dir, o.Transport, o.Logger = other.ID, other.Dir, other.Transport, other.Logger
		_, err := Start(o)
		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, "NewHost")

		o.Dir = t.TempDir()
		single, err := Start(o)
		require.NoError(t, err)
		r.boxes[0].start("g", BootstrapIfEmpty)
		r.boxes[1].start("g", BootstrapIfEmpty)
		for i, p := range r.peers {
			time.Sleep(5 * time.Second)
			_, err := single.TransferLeadership(r.within(time.Minute), p.ID)
			require.NoError(t, err)
			time.Sleep(time.Second)
			_, err = single.Apply(r.within(time.Minute), nil)
			require.NoError(t, err)
			r.boxes[0].expect(i+1, "g")
		}
		require.NoError(t, single.Stop(t.Context()))

		other.Dir = o.Dir
		_, err = NewHost(other)
		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, "node.Start")
		require.NoDirExists(t, filepath.Join(o.Dir, "groups"))
	}, onRealDisk)
}

func TestHostRecordsResetPeers(t *testing.T) {
	inRack(t, 2, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("g")...)
		r.boxes[1].halt()
		time.Sleep(10 * time.Second)
		require.NoError(t, b.node("g").ResetPeers(r.within(time.Minute), r.peers[:1]))
		b.expect(1, "g")
		require.FileExists(t, filepath.Join(datadir.GroupPath(b.options.Dir, "g"), "audit.log"))
	}, onRealDisk)
}

func TestHostHandsAllLeadershipOverAtOnce(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := r.found(numberedGroups(10)...)
		gather := func(b *box) time.Time {
			time.Sleep(time.Second)
			for n := range b.Groups() {
				_, err := n.TransferLeadership(r.within(time.Minute), b.ID())
				require.NoError(t, err)
			}
			time.Sleep(5 * time.Second)
			return time.Now()
		}
		begun := gather(r.boxes[0])
		require.NoError(t, r.boxes[0].Stop(t.Context()))
		r.boxes[1].expect(0, groups...)
		require.Less(t, time.Since(begun), usualPause, "no group has waited for a timeout")

		begun = gather(r.boxes[1])
		r.net.Partition([]string{r.peers[1].Addr}, []string{r.peers[2].Addr})
		require.NoError(t, r.boxes[1].Stop(t.Context()))
		require.LessOrEqual(t, time.Since(begun), time.Second, "one timeout, not one for each group")
	})
}

func TestLastHostWaitsForNoSuccessor(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Minute} {
		inRack(t, 3, func(t *testing.T, r *rack) {
			r.boxes[0].add(r.found(numberedGroups(6)...)...)
			time.Sleep(idle)
			for _, b := range r.boxes {
				time.Sleep(20 * time.Millisecond)
				began := time.Now()
				require.NoError(t, b.Stop(t.Context()))
				require.Less(t, time.Since(began), 100*time.Millisecond, "%s after %v", b.options.ID, idle)
				require.NoError(t, b.options.Transport.Close())
			}
		})
	}
}

// The processes' heartbeats stand in for the replies of a sleeping group.
func TestTransferInASleepingGroupIsRefusedOnlyIfTheTargetIsDown(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.boxes[0].add(r.found("g")...)
		n := r.boxes[0].node("g")
		for _, to := range []raft.PeerID{"h1", "h0"} {
			time.Sleep(time.Minute)
			require.True(t, n.Status().Sleeping)
			_, err := n.TransferLeadership(t.Context(), to)
			require.NoError(t, err)
		}
		r.boxes[2].halt()
		time.Sleep(time.Minute)
		began := time.Now()
		_, err := n.TransferLeadership(t.Context(), "h2")
		require.ErrorIs(t, err, raft.ErrCatchUp)
		require.Zero(t, time.Since(began))
	})
}

func TestHostStopsAmidStartsAndRemovals(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		var callers sync.WaitGroup
		var calls atomic.Int64
		for i := range 8 {
			g := raft.GroupID(fmt.Sprint("g", i/2))
			callers.Go(func() {
				for range 20 {
					if n, err := b.Start(r.member(g, BootstrapIfEmpty)); err == nil {
						callers.Add(1)
						n.Submit(nil, func(Result, error) { callers.Done() })
					}
					if calls.Add(1) == 120 {
						assert.NoError(t, b.Stop(t.Context()))
					}
					_ = b.Remove(t.Context(), g)
				}
			})
		}
		callers.Wait()
		require.NoError(t, b.Err())
		require.Empty(t, slices.Collect(b.Groups()))
		require.Zero(t, b.runtime.PendingBudget().Used())
		b.reopen()
	})
}

// stuckLogger hangs in each line.
type stuckLogger struct{ thaw chan struct{} }

func (l stuckLogger) Write(p []byte) (int, error) {
	<-l.thaw
	return len(p), nil
}

func TestHostDoesNotWaitForItsLogger(t *testing.T) {
	inRack(t, 3, func(_ *testing.T, r *rack) {
		r.boxes[0].add(r.found("a", "b")...)
		r.boxes[1].expect(1, "a", "b")
	}, func(b *box) {
		b.options.Logger = slog.New(slog.NewTextHandler(stuckLogger{b.rack.thaw}, nil))
	})
}

// BenchmarkHostApply measures a command among many groups, where few share a member's turn. It
// counts the work of all three Hosts.
func BenchmarkHostApply(b *testing.B) {
	r := newRack(b, 3, onRealDisk, func(x *box) { x.options.ElectionTimeout = 5 * time.Second })
	var leaders []*Node
	for _, g := range r.found(numberedGroups(1000)...) {
		leader := r.boxes[0].node(g).Status().Leader
		leaders = append(leaders, r.boxes[max(slices.Index(r.peers, leader), 0)].node(g))
	}
	var clients sync.WaitGroup
	var begun atomic.Int64
	cmd, before := make([]byte, 128), r.boxes[0].runtime.Engine().Stats()
	b.ReportAllocs()
	b.ResetTimer()
	for range 4096 {
		clients.Go(func() {
			for i := int(begun.Add(1)); i <= b.N; i = int(begun.Add(1)) {
				if _, err := leaders[i%len(leaders)].Apply(context.Background(), cmd); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	b.StopTimer()
	after := r.boxes[0].runtime.Engine().Stats()
	b.ReportMetric(float64(after.Served-before.Served)/float64(b.N), "turns/op/host")
	b.ReportMetric(float64(after.Syncs-before.Syncs)/float64(b.N), "syncs/op/host")
}
