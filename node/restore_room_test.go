package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// crampedBallast makes a backup of three chunks.
const crampedBallast = 1200 << 10

// crampedGroup is a group of three that has applied four commands, with a backup of the first two. Each member has its
// snapshots on a disk of their own.
type crampedGroup struct {
	*cluster
	disks map[raft.PeerID]*vfs.Mem
	saved []byte
}

// inCrampedGroup runs a test in virtual time. If change is not nil, it gets the options of each member.
func inCrampedGroup(t *testing.T, change func(*node.Options), test func(*testing.T, *crampedGroup)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, stores := &crampedGroup{disks: map[raft.PeerID]*vfs.Mem{}}, map[raft.PeerID]*snapshot.Files{}
		g.cluster = newCluster(t, 3, func(o *node.Options) {
			if old := stores[o.ID]; old != nil {
				require.NoError(t, old.Close())
			} else {
				g.disks[o.ID] = vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
			}
			store, err := snapshot.Open(g.disks[o.ID], "snapshot", snapshot.Options{
				Cluster: o.Cluster, Group: "default", Peer: o.ID, Keep: 2, Logger: o.Logger,
			})
			require.NoError(t, err)
			stores[o.ID] = store
			snapshotsOnRequest(o)
			o.Snapshot.TrailingEntries, o.Snapshots, o.StateMachine = 0, store, &journal{ballast: crampedBallast}
			if change != nil {
				change(o)
			}
		})
		g.setLinks(lan)
		g.write(g.leader(), 0, 2)
		g.saved = g.backup(g.leader())
		g.write(g.leader(), 2, 4)
		g.converge()
		test(t, g)
	})
}

// cramp leaves the members room for only the first chunk of the backup.
func (g *crampedGroup) cramp(members ...*node.Node) {
	for _, n := range members {
		const plenty = 1 << 30
		disk := g.disks[n.Status().ID]
		disk.SetCapacity(plenty)
		free, err := disk.Free("snapshot")
		require.NoError(g.t, err)
		disk.SetCapacity(plenty - free + 700<<10)
	}
}

func (g *crampedGroup) enlarge() {
	for _, disk := range g.disks {
		disk.SetCapacity(1 << 30)
	}
}

func (g *crampedGroup) restoreThrough(n *node.Node) error {
	return n.Restore(within(g.t, time.Minute), bytes.NewReader(g.saved))
}

// compactLeader applies two commands, and leaves the leader without the log that a silent member needs. It returns the end
// of the leader's snapshot.
func (g *crampedGroup) compactLeader() (last raft.LogID) {
	time.Sleep(time.Minute)
	for i := range 2 {
		g.write(g.leader(), 4+i, 5+i)
		last = g.snapshot(g.leader()).Last
	}
	return last
}

func (c *cluster) allBut(n *node.Node) (others []*node.Node) {
	for _, other := range c.nodes {
		if other != n {
			others = append(others, other)
		}
	}
	return others
}

// recovers waits until no member lacks room, and checks that the group then applies a command after so many others.
func (c *cluster) recovers(commands int) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.eventually(func() bool { return !n.Status().DiskFull })
	}
	time.Sleep(5 * time.Second) // the leader hears of the room
	c.write(c.leader(), 100, 101)
	require.Len(c.t, c.converge(), commands+1)
}

func TestBackupWaitsForRoomOnBothFollowers(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, nil, func(t *testing.T, g *crampedGroup) {
		leader := g.leader()
		term := leader.Status().Term
		g.cramp(g.allBut(leader)...)
		require.NoError(t, g.restoreThrough(leader))
		time.Sleep(time.Minute)
		for _, n := range g.allBut(leader) {
			g.awaitStateWaits(n)
		}
		require.Equal(t, term, leader.Status().Term)

		g.enlarge()
		g.recovers(2)
	})
}

func TestBackupWaitsForRoomOnTheLeader(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, nil, func(t *testing.T, g *crampedGroup) {
		old := g.leader()
		g.cramp(old)
		require.NoError(t, g.restoreThrough(g.follower()))
		g.awaitStateWaits(old)
		g.eventually(func() bool { return old.Status().Role != node.Leader })
		g.write(g.leader(), 4, 5)

		g.enlarge()
		g.recovers(3)
	})
}

func TestBackupWaitsForRoomOnALearner(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, nil, func(t *testing.T, g *crampedGroup) {
		g.changed(g.leader(), node.AddLearner(g.join(4)[0]))
		g.converge()
		g.cramp(g.nodes["n4"])
		require.NoError(t, g.restoreThrough(g.leader()))
		g.awaitStateWaits(g.nodes["n4"])
		g.write(g.leader(), 4, 5)

		g.enlarge()
		g.recovers(3)
	})
}

func TestMembersThatLackRoomForABackupAreReplaced(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, nil, func(t *testing.T, g *crampedGroup) {
		leader := g.leader()
		small := g.allBut(leader)
		g.cramp(small...)
		require.NoError(t, g.restoreThrough(leader))
		g.awaitStateWaits(small[0])
		g.awaitStateWaits(small[1])

		larger, a, b := g.join(4, 5), small[0].Status().ID, small[1].Status().ID
		g.changed(leader, node.Add(larger[0]), node.Add(larger[1]), node.Remove(a), node.Remove(b))
		g.stop(a)
		g.stop(b)
		g.recovers(2)
	})
}

func TestRestartWhileABackupWaitsForRoom(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, nil, func(t *testing.T, g *crampedGroup) {
		f := g.follower()
		id := f.Status().ID
		g.cramp(f)
		require.NoError(t, g.restoreThrough(g.leader()))
		g.awaitStateWaits(f)

		g.stop(id)
		require.Nil(t, f.Status().Fault)
		g.awaitStateWaits(g.start(id))
		g.enlarge()
		g.recovers(2)
	})
}

// hookedStore is a snapshot store of a program's own, whose backups can be read only once. Its hooks may be nil.
type hookedStore struct {
	snapshot.Store
	stage  func() error
	write  func(to snapshot.Staged, p []byte) (int, error)
	readAt func(from snapshot.Staged, p []byte, at int64) (int, error)
}

func (s hookedStore) Stage() (snapshot.Staged, error) {
	if s.stage != nil {
		if err := s.stage(); err != nil {
			return nil, err
		}
	}
	backup, err := s.Store.Stage()
	return &hookedBackup{Staged: backup, write: s.write, readAt: s.readAt}, err
}

type hookedBackup struct {
	snapshot.Staged
	write    func(to snapshot.Staged, p []byte) (int, error)
	readAt   func(from snapshot.Staged, p []byte, at int64) (int, error)
	verified bool
}

func (b *hookedBackup) ReadAt(p []byte, at int64) (int, error) {
	if b.readAt != nil {
		return b.readAt(b.Staged, p, at)
	}
	return b.Staged.ReadAt(p, at)
}

func (b *hookedBackup) Write(p []byte) (int, error) {
	if b.write != nil {
		return b.write(b.Staged, p)
	}
	return b.Staged.Write(p)
}

func (b *hookedBackup) Verify() error {
	if b.verified {
		return errors.New("the backup is verified twice")
	}
	b.verified = true
	return b.Staged.Verify()
}

// hookOnN3 wraps the snapshot store of n3, which then never leads.
func hookOnN3(hooks hookedStore) func(*node.Options) {
	return func(o *node.Options) {
		o.Peers = slices.Clone(o.Peers)
		o.Peers[2].Priority = raft.NeverLeader
		if o.ID == "n3" {
			hooks.Store = o.Snapshots
			o.Snapshots = hooks
		}
	}
}

func TestBackupWaitsForRoomInACustomStore(t *testing.T) {
	slow.Test(t)
	for _, failing := range []string{"Stage", "Write"} {
		t.Run(failing, func(t *testing.T) {
			var isFull atomic.Bool
			hooks := hookedStore{
				stage: func() error {
					if isFull.Load() && failing == "Stage" {
						return raft.ErrDiskFull
					}
					return nil
				},
				write: func(to snapshot.Staged, p []byte) (int, error) {
					if !isFull.Load() || len(p) == 0 {
						return to.Write(p)
					}
					n, err := to.Write(p[:1])
					return n, errors.Join(err, raft.ErrDiskFull)
				},
			}
			inCrampedGroup(t, hookOnN3(hooks), func(t *testing.T, g *crampedGroup) {
				isFull.Store(true)
				require.NoError(t, g.restoreThrough(g.leader()))
				g.awaitStateWaits(g.nodes["n3"])
				isFull.Store(false)
				g.recovers(2)
			})
		})
	}
}

// A store may keep its first error, as a bufio.Writer does. The member then needs a new copy of the backup.
func TestCopyOfABackupThatKeepsItsErrorIsReplaced(t *testing.T) {
	slow.Test(t)
	var isFull atomic.Bool
	var written atomic.Int64
	var broken sync.Map
	hooks := hookedStore{write: func(to snapshot.Staged, p []byte) (int, error) {
		// The first chunk fits, so the new copy must begin with bytes of the old one.
		if written.Add(int64(len(p))) > 700<<10 && isFull.Load() {
			broken.Store(to, true)
		}
		if _, isBroken := broken.Load(to); isBroken {
			return 0, raft.ErrDiskFull
		}
		return to.Write(p)
	}}
	inCrampedGroup(t, hookOnN3(hooks), func(t *testing.T, g *crampedGroup) {
		n := g.nodes["n3"]
		isFull.Store(true)
		require.NoError(t, g.restoreThrough(g.leader()))
		g.awaitStateWaits(n)
		time.Sleep(time.Minute)
		require.NoError(t, n.Err())

		isFull.Store(false)
		time.Sleep(time.Minute) // the member rarely tries a new copy
		g.recovers(2)
	})
}

// A bufio.Writer that has failed never flushes its last bytes, so they can't be moved to a new copy. The member must neither
// wait forever, nor continue without those bytes.
func TestUnreadableCopyOfABackupStopsTheMemberOnceThereIsRoom(t *testing.T) {
	slow.Test(t)
	for name, readErr := range map[string]error{"ReadAt flushes": raft.ErrDiskFull, "Verify flushes": io.EOF} {
		t.Run(name, func(t *testing.T) {
			var isFull atomic.Bool
			var written atomic.Int64
			var broken sync.Map
			hooks := hookedStore{
				write: func(to snapshot.Staged, p []byte) (int, error) {
					if written.Add(int64(len(p))) > 700<<10 && isFull.Load() {
						broken.Store(to, true)
					}
					if _, isBroken := broken.Load(to); isBroken {
						return 0, raft.ErrDiskFull
					}
					return to.Write(p)
				},
				readAt: func(from snapshot.Staged, p []byte, at int64) (int, error) {
					if _, isBroken := broken.Load(from); isBroken && at > 0 {
						return 0, readErr
					}
					return from.ReadAt(p, at)
				},
			}
			inCrampedGroup(t, hookOnN3(hooks), func(t *testing.T, g *crampedGroup) {
				n := g.nodes["n3"]
				isFull.Store(true)
				require.NoError(t, g.restoreThrough(g.leader()))
				time.Sleep(time.Minute)
				g.awaitStateWaits(n)

				isFull.Store(false)
				time.Sleep(time.Minute) // the member rarely tries a new copy
				g.failed(n, "the disk has room again")
				g.start("n3")
				g.recovers(2)
			})
		})
	}
}

// A store may limit each copy on its own, so room in a new copy says nothing about the old one.
func TestBackupWaitsInAStoreThatLimitsEachCopy(t *testing.T) {
	slow.Test(t)
	var isFull atomic.Bool
	var begun sync.Map
	hooks := hookedStore{write: func(to snapshot.Staged, p []byte) (int, error) {
		if _, hasBytes := begun.LoadOrStore(to, true); hasBytes && isFull.Load() {
			return 0, raft.ErrDiskFull
		}
		return to.Write(p)
	}}
	inCrampedGroup(t, hookOnN3(hooks), func(t *testing.T, g *crampedGroup) {
		isFull.Store(true)
		require.NoError(t, g.restoreThrough(g.leader()))
		time.Sleep(time.Minute)
		g.awaitStateWaits(g.nodes["n3"])

		isFull.Store(false)
		g.recovers(2)
	})
}

// The attempts with a new copy must not stop a member whose store merely lacks room.
func TestBackupWaitsLongInACustomStore(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, hookOnN3(hookedStore{}), func(t *testing.T, g *crampedGroup) {
		n := g.nodes["n3"]
		g.cramp(n)
		require.NoError(t, g.restoreThrough(g.leader()))
		time.Sleep(time.Minute)
		g.awaitStateWaits(n)

		g.enlarge()
		g.recovers(2)
	})
}

// If the member rejected the backup that the others have restored, its state would differ from theirs.
func TestMiscountedWriteOfABackupStopsTheMember(t *testing.T) {
	slow.Test(t)
	var failed atomic.Bool
	hooks := hookedStore{write: func(to snapshot.Staged, p []byte) (int, error) {
		n, err := to.Write(p)
		if isEnd := len(p) > 0 && len(p) < 512<<10; isEnd && !failed.Swap(true) {
			return 0, raft.ErrDiskFull
		}
		return n, err
	}}
	inCrampedGroup(t, hookOnN3(hooks), func(t *testing.T, g *crampedGroup) {
		require.NoError(t, g.restoreThrough(g.leader()))
		n := g.nodes["n3"]
		g.eventually(func() bool { return n.Err() != nil })
		require.ErrorContains(t, n.Err(), "read the staged backup")
		_ = n.Stop(within(t, time.Minute))
		delete(g.nodes, "n3")
	})
}

func TestNewerSnapshotArrivesWhileABackupWaitsForRoom(t *testing.T) {
	slow.Test(t)
	var isFull atomic.Bool
	hook := hookOnN3(hookedStore{write: func(to snapshot.Staged, p []byte) (int, error) {
		if isFull.Load() {
			return 0, raft.ErrDiskFull
		}
		return to.Write(p)
	}})
	inCrampedGroup(t, func(o *node.Options) { hook(o); o.Snapshot.TrailingEntries = -1 }, func(t *testing.T, g *crampedGroup) {
		n := g.nodes["n3"]
		isFull.Store(true)
		require.NoError(t, g.restoreThrough(g.leader()))
		g.awaitStateWaits(n)
		g.net.Partition([]string{"n1:1", "n2:1"}, []string{"n3:1"})
		last := g.compactLeader()
		g.net.Heal()
		g.eventually(func() bool { return n.Status().Snapshot.Last == last })

		isFull.Store(false)
		g.recovers(4)
	})
}

// The state machine is repeated, so the backup must be read twice, which a custom store need not allow.
func TestDatabaseWaitsForRoomForABackupInACustomStore(t *testing.T) {
	slow.Test(t)
	db := &smallDatabase{database: database{&journal{}}}
	hook := hookOnN3(hookedStore{})
	inCrampedGroup(t, func(o *node.Options) {
		hook(o)
		if o.ID == "n3" {
			o.StateMachine = db
		}
	}, func(t *testing.T, g *crampedGroup) {
		db.full.Store(true)
		require.NoError(t, g.restoreThrough(g.leader()))
		g.awaitStateWaits(g.nodes["n3"])
		time.Sleep(5 * time.Second) // several attempts fail
		db.full.Store(false)
		time.Sleep(10 * time.Second)
		g.recovers(2)
	})
}

// The sender's own copy of the backup takes the room, so its member goes on as soon as the call has ended.
func TestBackupWaitsForRoomOnItsSender(t *testing.T) {
	slow.Test(t)
	var copies int
	var cramp func()
	hook := hookOnN3(hookedStore{stage: func() error {
		copies++
		if copies == 3 { // after the sender's copy, and that for the trial
			cramp()
		}
		return nil
	}})
	inCrampedGroup(t, hook, func(t *testing.T, g *crampedGroup) {
		sender := g.nodes["n3"]
		cramp = func() { g.cramp(sender) }
		ended := make(chan error, 1)
		go func() { ended <- g.restoreThrough(sender) }()
		g.awaitStateWaits(sender)
		err := <-ended
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "disk is full")
		g.eventually(func() bool { return !sender.Status().DiskFull })
		g.converge()
	})
}

func TestInstallResumesSoonAfterAFullDisk(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, func(o *node.Options) { o.Snapshot.TrailingEntries = -1 }, func(t *testing.T, g *crampedGroup) {
		late := g.follower()
		id := late.Status().ID
		g.cramp(late)
		g.stop(id)
		last := g.compactLeader()
		late = g.start(id)
		time.Sleep(5 * time.Second)
		require.Less(t, late.Status().Applied, last.Index)

		g.enlarge()
		require.NoError(t, late.WaitApplied(within(t, 3*time.Second), last.Index))
	})
}
