package node_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// withYoungGroup runs a test on a stopped group that has acknowledged a command, and has no snapshot.
func withYoungGroup(t *testing.T, p program, test func(*testing.T, *deployment)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t)
		d.startAll(p)
		d.write()
		d.stopAll()
		test(t, d)
	})
}

func TestChangedStoreFoundsNoGroup(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct{ before, after program }{
		"to bbolt":            {program{log: defaultLog}, program{log: boltLog}},
		"from bbolt":          {program{log: boltLog}, program{log: defaultLog}},
		"from another folder": {program{log: outsideLog}, program{log: defaultLog}},
		"to a wrapper":        {program{log: defaultLog}, program{log: wrappedLog}},
		"from a wrapper":      {program{log: wrappedLog}, program{log: boltLog}},
	} {
		t.Run(name, func(t *testing.T) {
			withYoungGroup(t, c.before, func(t *testing.T, d *deployment) {
				for range 2 {
					d.startAll(c.after)
					require.Contains(t, d.whyNoLeader(), "move the contents of "+d.dir("n1")+" away")
					d.stopAll()
				}
				require.Equal(t, 6, d.lines.count("this member founds no group"))

				d.startAll(c.before)
				d.write()
				d.stopAll()

				// The advice for a new start works.
				d.startAll(c.after)
				d.stopAll()
				for _, id := range deployedIDs {
					d.remove(d.dir(id))
				}
				d.acknowledged = nil
				d.startAll(c.after)
				d.write()
			})
		})
	}
}

func TestChangedGroupNameFoundsNoGroup(t *testing.T) {
	slow.Test(t)
	for _, kind := range []logKind{outsideLog, boltLog, wrappedLog} {
		t.Run(string(kind[1:]), func(t *testing.T) {
			withYoungGroup(t, program{log: kind}, func(t *testing.T, d *deployment) {
				if kind != wrappedLog {
					d.remove(d.dir("n1") + "/raft-stores") // the store itself shows its groups
				}
				d.startAll(program{log: kind, group: "orders"})
				require.Contains(t, d.whyNoLeader(), `its earlier log of the group "default"`)
				d.stopAll()

				d.startAll(program{log: kind})
				d.write()
			})
		})
	}
}

// Releases before the record leave a directory without one.
func TestChangedStoreWithoutARecord(t *testing.T) {
	slow.Test(t)
	for _, c := range [][2]logKind{{defaultLog, boltLog}, {boltLog, defaultLog}} {
		t.Run(string(c[0][1:]), func(t *testing.T) {
			withYoungGroup(t, program{log: c[0]}, func(t *testing.T, d *deployment) {
				for _, id := range deployedIDs {
					d.remove(d.dir(id) + "/raft-stores")
				}
				d.startAll(program{log: c[1]})
				require.Contains(t, d.whyNoLeader(), "founds no group")
				d.stopAll()

				d.startAll(program{log: c[0]})
				d.write()
			})
		})
	}
}

func TestDeliberateNewStart(t *testing.T) {
	slow.Test(t)
	type start struct {
		kind      logKind
		isUpgrade bool
	}
	starts := []start{{boltLog, true}, {outsideLog, true}}
	for _, kind := range logKinds {
		starts = append(starts, start{kind, false})
	}
	for _, s := range starts {
		kind := s.kind
		t.Run(fmt.Sprint(kind[1:], ", upgrade ", s.isUpgrade), func(t *testing.T) {
			withYoungGroup(t, program{log: kind}, func(t *testing.T, d *deployment) {
				for _, id := range deployedIDs {
					d.remove(d.logPath(id, kind))
					if s.isUpgrade {
						d.remove(d.dir(id) + "/raft-stores")
					}
				}
				d.acknowledged = nil

				// An unmounted volume looks the same, so the members wait, also after a restart.
				for range 2 {
					for _, id := range deployedIDs {
						require.NoError(t, d.start(id, program{log: kind, hasDefaultMode: true}))
					}
					_, err := d.members["n1"].WaitLeader(within(t, time.Minute))
					require.ErrorContains(t, err, "its directory shows that it has had a log")
					d.stopAll()
				}
				d.startAll(program{log: kind})

				d.write()
				require.Zero(t, d.lines.count("founds no group"))
			})
		})
	}
}

func TestSupersededLogIsRefused(t *testing.T) {
	withYoungGroup(t, program{log: defaultLog}, func(t *testing.T, d *deployment) {
		d.startAll(program{log: defaultLog})
		record, err := os.ReadFile(d.dir("n1") + "/raft-stores")
		require.NoError(t, err)
		d.stop("n1")
		require.NoError(t, d.start("n1", program{log: boltLog}))
		d.write()
		d.stop("n1")

		err = d.start("n1", program{log: defaultLog})

		require.ErrorIs(t, err, raft.ErrLostLog)
		require.ErrorContains(t, err, "is outdated: this member has since kept its log in "+d.logPath("n1", boltLog))

		// A release that ignores the record would have left it as it was before the change.
		require.NoError(t, os.WriteFile(d.dir("n1")+"/raft-stores", record, 0o600))
		require.NoError(t, d.start("n1", program{log: boltLog}))
		d.write()
	})
}

// The operator copies the log to a new disk, puts off the move, and later deploys the new path.
func TestOutdatedCopyIsRefused(t *testing.T) {
	slow.Test(t)
	for _, kind := range []logKind{defaultLog, boltLog} {
		for _, isKilled := range []bool{false, true} {
			t.Run(fmt.Sprint(kind[1:], ", killed ", isKilled), func(t *testing.T) {
				withYoungGroup(t, program{log: kind}, func(t *testing.T, d *deployment) {
					copied, path := sameFormat[kind], d.dir("n1")+"/raft-stores"
					d.copyLog("n1", kind, copied)
					d.startAll(program{log: kind})
					atStart, err := os.ReadFile(path)
					require.NoError(t, err)
					d.write()
					d.stop("n1")
					if isKilled {
						// Without a stop, the next start records the position.
						require.NoError(t, os.WriteFile(path, atStart, 0o600))
						require.NoError(t, d.start("n1", program{log: kind}))
						atStart, err = os.ReadFile(path)
						require.NoError(t, err)
						d.stop("n1")
						require.NoError(t, os.WriteFile(path, atStart, 0o600))
					}

					err = d.start("n1", program{log: copied})

					require.ErrorIs(t, err, raft.ErrLostLog)
					require.ErrorContains(t, err, "is outdated")
					d.copyLog("n1", kind, copied)
					require.NoError(t, d.start("n1", program{log: copied}), "a fresh copy works")
					d.write()
				})
			})
		}
	}
}

// A program that never calls Stop ends each run as if it were killed.
func TestOutdatedCopyIsRefusedRightAfterAKill(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: defaultLog}, func(t *testing.T, d *deployment) {
		path := d.dir("n1") + "/raft-stores"
		d.copyLog("n1", defaultLog, outsideLog)
		d.startAll(program{log: defaultLog})
		d.write()
		atKill, err := os.ReadFile(path)
		require.NoError(t, err)
		d.stop("n1")
		require.NoError(t, os.WriteFile(path, atKill, 0o600))

		require.ErrorContains(t, d.start("n1", program{log: outsideLog}), "is outdated")

		d.copyLog("n1", defaultLog, outsideLog)
		require.NoError(t, d.start("n1", program{log: outsideLog}), "a fresh copy works")
	})
}

func TestShorterLogAtItsPlaceStartsAndCanMove(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: defaultLog}, func(t *testing.T, d *deployment) {
		d.copyLog("n1", defaultLog, outsideLog)
		d.startAll(program{log: defaultLog})
		d.write()
		d.stopAll()
		d.copyLog("n1", outsideLog, defaultLog)

		require.NoError(t, d.start("n1", program{log: defaultLog}))

		d.stop("n1")
		d.copyLog("n1", defaultLog, outsideLog)
		require.NoError(t, d.start("n1", program{log: outsideLog}))
	})
}

// A program may remove the directory without waiting for the stop.
func TestStopCreatesNoRecord(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: outsideLog}, func(t *testing.T, d *deployment) {
		d.startAll(program{log: outsideLog})
		d.write()
		d.remove(d.dir("n1") + "/raft-stores")

		d.stop("n1")

		require.NoFileExists(t, d.dir("n1")+"/raft-stores")
		require.Zero(t, d.lines.count("can't record"))
	})
}

// Writes to the deleted file would succeed, and be missing after a restart.
func TestMemberStopsWithoutItsBoltFile(t *testing.T) {
	slow.Test(t)
	for _, kind := range []logKind{boltLog, wrappedLog} {
		t.Run(string(kind[1:]), func(t *testing.T) {
			if kind == wrappedLog {
				t.Skip("known fault: a wrapper without the method Check hides that method of its store")
			}
			withYoungGroup(t, program{log: kind}, func(t *testing.T, d *deployment) {
				d.startAll(program{log: kind})

				d.remove(d.logPath("n1", kind))

				require.Eventually(t, func() bool { return d.members["n1"].Err() != nil }, 3*time.Second, electionTimeout)
				require.ErrorIs(t, d.members["n1"].Err(), raft.ErrLostLog)
			})
		})
	}
}

func TestDirIsCreatedBesideStoresInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "new", "n1")

		newCluster(t, 1, func(o *node.Options) {
			log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Cluster: o.Cluster, Peer: o.ID})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, log.Close()) })
			snapshots, err := snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
			require.NoError(t, err)
			o.Dir, o.Store, o.Snapshots = dir, log, snapshots
		})

		require.DirExists(t, dir)
	})
}

func TestArchiveExpiresBesideOwnStores(t *testing.T) {
	slow.Test(t)
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		program
		archiveIn logKind
	}{
		"own snapshots":  {program{log: defaultLog, hasOwnSnapshots: true}, defaultLog},
		"a moved log":    {program{log: outsideLog}, outsideLog},
		"an earlier log": {program{log: boltLog}, defaultLog},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			d := newDeployment(t)
			dir := d.logPath("n1", c.archiveIn)
			log, err := logmanager.OpenDir(dir, logmanager.SegmentOptions{Cluster: "test", Peer: "n1"})
			require.NoError(t, err)
			require.NoError(t, log.Close())
			var paths []string
			for i, age := range []time.Duration{40 * day, 35*day - time.Minute, day} {
				f := logarchive.File{Segment: uint64(i + 1), Bytes: 1, To: time.Now().Add(-age)}
				paths = append(paths, filepath.Join(dir, f.Name()))
				require.NoError(t, os.WriteFile(paths[i], []byte{0}, 0o600))
			}
			o, closers := d.options("n1", c.program)
			o.Transport, o.ElectionTimeout = d.net.Transport("n1:1"), time.Minute
			defer d.closeAll(append(closers, o.Transport))

			n, err := node.Start(o)

			require.NoError(t, err)
			defer n.Stop(context.Background())
			synctest.Wait()
			require.NoFileExists(t, paths[0])
			require.FileExists(t, paths[1])
			time.Sleep(time.Hour + time.Minute)
			require.NoFileExists(t, paths[1])
			require.FileExists(t, paths[2])
		})
	}
}

func TestImportSupersedesTheEarlierLog(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: boltLog}, func(t *testing.T, d *deployment) {
		d.startAll(program{log: boltLog})
		d.write()
		var backup bytes.Buffer
		_, err := d.members["n2"].Backup(within(t, time.Minute), &backup)
		require.NoError(t, err)
		d.write()
		d.stopAll()
		o, _ := d.options("n1", program{log: defaultLog})
		_, err = node.Import(o, &backup)
		require.NoError(t, err)

		require.ErrorContains(t, d.start("n1", program{log: boltLog}), "two logs, of different groups")
		require.NoError(t, d.start("n1", program{log: defaultLog}))
	})
}

// A release that ignores the record has founded a new group in the same file.
func TestRecordFollowsANewGroupInTheSameStore(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: wrappedLog}, func(t *testing.T, d *deployment) {
		record, err := os.ReadFile(d.dir("n1") + "/raft-stores")
		require.NoError(t, err)
		for _, id := range deployedIDs {
			d.remove(d.logPath(id, wrappedLog))
		}
		d.acknowledged = nil
		d.startAll(program{log: wrappedLog})
		d.write()
		d.stop("n1")
		require.NoError(t, os.WriteFile(d.dir("n1")+"/raft-stores", record, 0o600))
		require.NoError(t, d.start("n1", program{log: wrappedLog}))
		d.stop("n1")
		d.copyLog("n1", wrappedLog, boltLog)

		require.NoError(t, d.start("n1", program{log: boltLog}))
		d.write()
	})
}

// After a rollback, a release that ignores the record has founded a new group in another store.
func TestRecordFollowsANewGroupInAnotherStore(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: outsideLog}, func(t *testing.T, d *deployment) {
		record, err := os.ReadFile(d.dir("n1") + "/raft-stores")
		require.NoError(t, err)
		for _, id := range deployedIDs {
			d.remove(d.dir(id))
		}
		d.acknowledged = nil
		d.startAll(program{log: boltLog})
		d.write()
		d.stop("n1")
		require.NoError(t, os.WriteFile(d.dir("n1")+"/raft-stores", record, 0o600))
		require.ErrorContains(t, d.start("n1", program{log: boltLog}), "two logs", "nothing shows that the record is outdated")
		require.NoError(t, os.WriteFile(d.dir("n1")+"/snapshot/LOCK", []byte("pid 1 peer n1"), 0o600))

		require.NoError(t, d.start("n1", program{log: boltLog}))

		d.write()
		d.stop("n1")
		require.ErrorContains(t, d.start("n1", program{log: outsideLog}), "two logs")
	})
}

// A new directory must not pass for that of a release without the record, whatever has opened its snapshots.
func TestOpenedSnapshotsPreventNoFounding(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t)
		for i, kind := range []logKind{boltLog, defaultLog} {
			o, closers := d.options(deployedIDs[i], program{log: kind})
			o.Transport = d.net.Transport("other:1")
			if kind == boltLog {
				o.StateMachine, o.FirstIndex = &journal{pinning: func() error { return io.ErrClosedPipe }}, 5
			} else {
				snapshots, err := snapshot.OpenDir(o.Dir+"/snapshot", snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
				require.NoError(t, err)
				o.Snapshots, closers = snapshots, append(closers, snapshots)
			}
			n, err := node.Start(o)
			if kind == boltLog {
				require.ErrorIs(t, err, io.ErrClosedPipe)
			} else {
				require.NoError(t, err)
				require.NoError(t, n.Stop(within(t, time.Minute)))
			}
			d.closeAll(append(closers, o.Transport))
		}

		require.NoError(t, d.start("n1", program{log: boltLog, hasDefaultMode: true}))

		require.Zero(t, d.lines.count("founds no group"))
		require.Zero(t, d.lines.count("has had a log"))
	})
}

func TestDamagedRecordIsWrittenAgain(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: boltLog}, func(t *testing.T, d *deployment) {
		require.NoError(t, os.Truncate(d.dir("n1")+"/raft-stores", 20))
		for range 2 {
			d.startAll(program{log: boltLog})
			d.write()
			d.stopAll()
		}
		require.Equal(t, 1, d.lines.count("can't be read, and is written again"))
	})
}

// Members that have both stores of their own lock nothing in Dir, so several groups may name the same one.
func TestGroupsShareADirectory(t *testing.T) {
	slow.Test(t)
	write := func(d *deployment, group raft.GroupID, logDir string, isWrapped bool) error {
		log, err := logmanager.OpenDir(filepath.Join(d.root, logDir), logmanager.SegmentOptions{Peer: "n1"})
		require.NoError(d.t, err)
		snapshots, err := snapshot.OpenMemory(snapshot.Options{Group: group, Peer: "n1"})
		require.NoError(d.t, err)
		link := d.net.Transport("n1:1")
		defer d.closeAll([]io.Closer{log, snapshots, link})
		o := node.Options{ID: "n1", Group: group, Dir: d.dir("n1"), Peers: []raft.Peer{peerNamed("n1")},
			Store: log, Snapshots: snapshots, StateMachine: &journal{}, Transport: link, Logger: slog.New(slog.DiscardHandler)}
		if isWrapped {
			o.Store = wrappedStore{log}
		}
		n, err := node.Start(o)
		require.NoError(d.t, err)
		_, err = n.Apply(within(d.t, time.Minute), []byte("a"))
		require.NoError(d.t, n.Stop(within(d.t, time.Minute)))
		return err
	}
	for _, isWrapped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDeployment(t)
			require.NoError(t, write(d, "a", "a", isWrapped))
			require.NoError(t, write(d, "b", "b", isWrapped))
			// Another name for the group in the same store is still a mistake.
			require.ErrorContains(t, write(d, "c", "b", isWrapped), `its earlier log of the group "b"`)
		})
	}
}

func TestChangedStoreBesideASnapshotNamesTheEarlierLog(t *testing.T) {
	slow.Test(t)
	withYoungGroup(t, program{log: defaultLog}, func(t *testing.T, d *deployment) {
		d.startAll(program{log: defaultLog})
		d.write()
		d.snapshotAll()
		d.stop("n1")

		err := d.start("n1", program{log: boltLog})

		require.ErrorIs(t, err, raft.ErrLostLog)
		require.ErrorContains(t, err, "this member's log is the one in "+d.logPath("n1", defaultLog))
		require.ErrorContains(t, err, "Empty no member while the group has no leader")
		d.remove(d.dir("n1"))
		require.NoError(t, d.start("n1", program{log: boltLog}))
		d.write()
	})
}

func TestOwnSnapshots(t *testing.T) {
	slow.Test(t)
	own := program{log: boltLog, hasOwnSnapshots: true}
	withYoungGroup(t, program{log: boltLog}, func(t *testing.T, d *deployment) {
		d.startAll(program{log: boltLog})
		d.write()
		d.snapshotAll()
		d.write()
		d.stopAll()

		// All at once, the members lose their state, and say so.
		d.startAll(own)
		require.Contains(t, d.whyNoLeader(), "set Options.Snapshots as it was")
		d.stopAll()

		d.startAll(program{log: boltLog})
		d.stop("n1")
		require.NoError(t, d.start("n1", own))
		d.write()
		newest, err := d.members["n1"].Snapshot(within(t, time.Minute))
		require.NoError(t, err)
		d.stop("n1")

		o, closers := d.options("n1", own)
		exported, err := node.Export(o, io.Discard)
		d.closeAll(closers)
		require.NoError(t, err)
		require.Equal(t, newest.Last, exported.Last)

		o.Snapshots = nil
		_, err = node.Export(o, io.Discard)
		require.ErrorContains(t, err, "pass that store in Options.Snapshots", "the snapshot in Dir is stale")
		_, err = node.Recover(o.Dir, o.Peers[:1])
		require.ErrorContains(t, err, "Node.ResetPeers")
		require.NotErrorIs(t, err, raft.ErrCorrupt)

		d.remove(o.Dir)
		require.ErrorContains(t, d.start("n1", own), "delete the snapshots in "+o.Dir+"-snapshots")
	})
}

func TestSnapshotStoreOfAnotherClusterIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t)
		for i, cluster := range []string{"test", ""} {
			o, _ := d.options("n1", program{log: defaultLog})
			snapshots, err := snapshot.OpenMemory(snapshot.Options{Cluster: cluster, Group: "default", Peer: o.ID})
			require.NoError(t, err)
			o.Snapshots, o.Transport = snapshots, d.net.Transport("n1:1")

			n, err := node.Start(o)

			require.NoError(t, err)
			require.NoError(t, n.Stop(within(t, time.Minute)))
			d.closeAll([]io.Closer{snapshots, o.Transport})
			require.Equal(t, i, d.lines.count("Options.Snapshots was opened for another cluster"))
		}
	})
}

func TestRecoverWithAnotherLog(t *testing.T) {
	slow.Test(t)
	for _, kind := range []logKind{boltLog, outsideLog, wrappedLog} {
		t.Run(string(kind[1:]), func(t *testing.T) {
			withYoungGroup(t, program{log: kind}, func(t *testing.T, d *deployment) {
				_, err := node.Recover(d.dir("n1"), []raft.Peer{peerNamed("n1")})

				require.ErrorContains(t, err, "Node.ResetPeers")
				require.NoError(t, d.start("n1", program{log: kind}))
				require.NoError(t, d.members["n1"].ResetPeers(within(t, time.Minute), []raft.Peer{peerNamed("n1")}, node.Force()))
				d.write()
			})
		})
	}
}

// An operator changes the stores in the right way and in wrong ways, and leaves old logs behind. No member may ever serve
// without an acknowledged command, and the group must come back once the options are right again.
func TestChangedStoresUnderFaults(t *testing.T) {
	slow.Test(t)
	forSeeds(t, 6, playStoreChanges)
}

// sameFormat maps each kind of log to the other kind that can use a copy of it.
var sameFormat = map[logKind]logKind{defaultLog: outsideLog, outsideLog: defaultLog, boltLog: wrappedLog, wrappedLog: boltLog}

func playStoreChanges(t *testing.T, rng *rand.Rand) {
	d, first := newDeployment(t), logKinds[rng.IntN(len(logKinds))]
	current := map[raft.PeerID]logKind{"n1": first, "n2": first, "n3": first}
	previous := map[raft.PeerID]logKind{}
	other := func(id raft.PeerID) logKind {
		for {
			if kind := logKinds[rng.IntN(len(logKinds))]; kind != current[id] {
				return kind
			}
		}
	}
	d.startAll(program{log: first})
	d.write()
	for range 4 {
		// Copies are the most dangerous, because a copied log keeps its incarnation, so the votes of both logs count.
		way := []string{"copies the log", "copies the log", "keeps the old log", "deletes the old log", "empties Dir"}[rng.IntN(5)]
		for _, id := range deployedIDs[:rng.IntN(2)*len(deployedIDs)] {
			previous[id] = current[id]
			current[id] = d.changeStore(way, id, current[id], other(id))
			d.write()
		}
		if rng.IntN(2) == 0 {
			// The operator prepares a move, and puts it off. Only the record of the stop shows that a copy from the last run is
			// outdated. Windows may refuse to read a locked file.
			isLive := rng.IntN(2) == 0 && runtime.GOOS != "windows"
			for _, id := range deployedIDs {
				previous[id] = sameFormat[current[id]]
				if isLive {
					synctest.Wait()
					d.copyLog(id, current[id], previous[id])
					continue
				}
				d.stop(id)
				d.copyLog(id, current[id], previous[id])
				require.NoError(t, d.start(id, program{log: current[id]}))
			}
			d.write()
		}
		d.stopAll()
		for range rng.IntN(3) {
			mistake := rng.IntN(4)
			for _, id := range deployedIDs {
				p := program{log: other(id)}
				if mistake == 0 {
					p = program{log: logKinds[rng.IntN(len(logKinds))], group: "renamed"}
				} else if mistake >= 2 && previous[id] != "" {
					p.log = previous[id]
				}
				t.Logf("%s starts with %+v by mistake: %v", id, p, d.start(id, p))
			}
			require.False(t, d.serves(10*electionTimeout), "the group serves from other logs")
			d.stopAll()
		}
		for _, id := range deployedIDs {
			require.NoError(t, d.start(id, program{log: current[id]}))
		}
		d.write()
	}
}

// changeStore gives a running member another log, in one of the ways that work, and returns the kind of that log.
func (d *deployment) changeStore(way string, id raft.PeerID, from, to logKind) logKind {
	d.stop(id)
	if way == "copies the log" {
		to = sameFormat[from]
		d.copyLog(id, from, to)
	} else {
		d.remove(d.logPath(id, to))
	}
	if way == "deletes the old log" {
		d.remove(d.logPath(id, from))
	} else if way == "empties Dir" {
		d.remove(d.dir(id))
	}
	d.t.Logf("%s changes from %s to %s, and %s", id, from, to, way)
	require.NoError(d.t, d.start(id, program{log: to}))
	return to
}
