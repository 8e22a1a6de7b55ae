package node_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// smallDisks runs members whose log and snapshots share a disk of the given size.
func smallDisks(t *testing.T, capacity int64, change func(*node.Options)) (
	*cluster, map[raft.PeerID]*vfs.Mem,
) {
	disks, ends := map[raft.PeerID]*vfs.Mem{}, map[raft.PeerID]func(){}
	t.Cleanup(func() {
		for _, end := range ends {
			end()
		}
	})
	return newCluster(t, 3, func(o *node.Options) {
		calm(o)
		change(o)
		if disks[o.ID] == nil {
			disks[o.ID] = vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
			disks[o.ID].SetCapacity(capacity)
		} else {
			ends[o.ID]()
		}
		log, err := logmanager.StartSegments(disks[o.ID], "log", logmanager.SegmentOptions{Peer: o.ID})
		require.NoError(t, err)
		snapshots, err := snapshot.Open(disks[o.ID], "snapshot", snapshot.Options{
			Cluster: o.Cluster, Group: "default", Peer: o.ID, Keep: 2,
		})
		require.NoError(t, err)
		o.Store, o.Snapshots = log, snapshots
		ends[o.ID] = func() { require.NoError(t, errors.Join(log.Close(), snapshots.Close())) }
	}), disks
}

// tally is a state machine that counts commands.
type tally struct{ atomic.Uint64 }

func (s *tally) Apply(raft.Entry) any { return s.Add(1) }

func (s *tally) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(binary.BigEndian.AppendUint64(nil, s.Load())), nil
}

func (s *tally) Restore(r fsm.SnapshotReader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		s.Store(binary.BigEndian.Uint64(b))
	}
	return err
}

// TestFullDisksTriggerSnapshots: three members with equally small disks write many times what these hold. The
// policy takes no snapshots; full disks do. No member fails.
func TestFullDisksTriggerSnapshots(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const capacity = 12 << 20
		c, _ := smallDisks(t, capacity, func(o *node.Options) {
			o.StateMachine = &tally{}
			o.Snapshot.Entries, o.Snapshot.Bytes = -1, -1
		})
		command := make([]byte, 50<<10)
		refusals, total := 0, uint64(0)
		for total*uint64(len(command)) < 5*capacity {
			r, err := c.leader().Apply(within(t, 20*time.Second), command)
			switch {
			case err == nil:
				require.Greater(t, r.Value, total)
				total = r.Value.(uint64)
			case errors.Is(err, raft.ErrDiskFull):
				refusals++
				require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			default: // leadership moves to a member with room
				require.NotErrorIs(t, err, raft.ErrFailed)
			}
			if err != nil {
				time.Sleep(electionTimeout / 10) // lets virtual time advance
			}
		}
		for id, n := range c.nodes {
			require.NoError(t, n.Err(), "member %s", id)
		}
		t.Logf("%d commands, %d refusals", total, refusals)
	})
}

// TestGroupWithFullDisksStillVotesAndServesReads: given disks that another program has filled, the group refuses commands, but
// votes, serves reads, and survives the loss of its leader and a restart. It continues by itself
// when there is space.
func TestGroupWithFullDisksStillVotesAndServesReads(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, disks := smallDisks(t, 16<<20, func(o *node.Options) {
			o.Snapshot.Entries, o.Snapshot.Bytes = -1, -1
		})
		c.write(c.leader(), 0, 10)
		for _, d := range disks {
			d.SetSpace(0)
		}
		accepted := 10
		command := func() []byte { return append(number(accepted), make([]byte, 50<<10)...) }
		writeUntilFull := func() { // until a quorum is full, leadership moves to a member with room
			c.eventually(func() bool {
				full := 0
				for _, n := range c.nodes {
					if n.Status().DiskFull {
						full++
					}
				}
				_, err := c.leader().Apply(within(t, 10*time.Second), command())
				if err == nil {
					accepted++
					return false
				}
				require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), "%v", err)
				return full >= 2 && errors.Is(err, raft.ErrDiskFull)
			})
		}
		writeUntilFull()
		lead := c.leader()
		first := lead.Status().ID
		_, err := lead.Read(within(t, 10*time.Second))
		require.NoError(t, err)

		c.stop(first)
		_, err = c.leader().Read(within(t, 10*time.Second))
		require.NoError(t, err)
		c.start(first)
		writeUntilFull() // a restart gives back the space that was reserved

		for _, d := range disks {
			d.SetCapacity(-1)
		}
		c.eventually(func() bool {
			_, err := c.leader().Apply(within(t, 10*time.Second), command())
			return err == nil
		})
		require.Len(t, c.converge(), accepted+1)
		for _, n := range c.nodes {
			c.eventually(func() bool { return !n.Status().DiskFull })
		}
	})
}

// TestDamagedOldEntry: the leader can't read an old entry that only a slow follower needs. The
// follower installs a snapshot instead; the leader continues and can be restarted.
func TestDamagedOldEntry(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			o.Snapshot.Entries, o.Snapshot.Bytes, o.Snapshot.TrailingBytes = -1, -1, -1
			o.Snapshot.TrailingEntries = 1 << 20
		})
		fill := func(n int) {
			for range n {
				_, err := c.leader().Apply(within(t, 10*time.Second), make([]byte, 200<<10))
				require.NoError(t, err)
			}
		}
		fill(10)
		lagging := c.follower().Status().ID
		c.stop(lagging)
		fill(150) // more than the leader keeps in memory
		c.converge()
		for id, n := range c.nodes { // the leader, whichever member that is
			c.snapshot(n)
			flip(t, filepath.Join(c.dirs[id], "log", "log-00000003.seg"), 1_000_000)
		}
		c.start(lagging)
		c.converge()
		for _, n := range c.nodes {
			require.NoError(t, n.Err())
		}
		c.eventually(func() bool { return c.nodes[lagging].Status().Snapshot.Last.Index > 0 })

		id := c.leader().Status().ID
		c.stop(id)
		c.start(id)
		c.write(c.leader(), 0, 1)
		c.converge()
	})
}

func flip(t *testing.T, name string, at int64) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	require.NoError(t, err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, at)
	require.NoError(t, err)
	b[0] ^= 1
	_, err = f.WriteAt(b, at)
	require.NoError(t, errors.Join(err, f.Close()))
}

// TestLostEndOfLog: a member whose log has lost acknowledged entries must not vote as if it had
// never had them.
func TestLostEndOfLog(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		for range 30 {
			_, err := c.leader().Apply(within(t, 10*time.Second), make([]byte, 100<<10))
			require.NoError(t, err)
		}
		c.stop("n1")
		names, err := filepath.Glob(filepath.Join(c.dirs["n1"], "log", "*.seg"))
		require.NoError(t, err)
		newest := names[len(names)-1]
		require.NoError(t, os.Rename(newest, newest+".away"))
		_, err = node.Start(c.options("n1"))
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.ErrorContains(t, err, newest)
		require.ErrorContains(t, err, "If the other members have a leader, start this member with an empty one")
		require.ErrorContains(t, err, "the only copy: run raftctl dir verify")
		require.NoError(t, os.Rename(newest+".away", newest))
		c.start("n1")
	})
}

// scarce is a store without file descriptors for the next snapshots that are verified.
type scarce struct {
	snapshot.Store
	times atomic.Int64
}

func (s *scarce) Verify(last raft.LogID) error {
	if s.times.Add(-1) >= 0 {
		return fmt.Errorf("snapshot: open the state: %w", vfs.ErrNoFiles)
	}
	return s.Store.Verify(last)
}

// TestUnopenableFileAtStartIsNotReportedAsDamage: a file that can't be opened at the moment is not reported as damaged. An
// operator would delete the member's data.
func TestUnopenableFileAtStartIsNotReportedAsDamage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(o *node.Options) { o.Snapshot.TrailingEntries = -1 })
		c.write(c.leader(), 0, 100)
		c.snapshot(c.leader())
		c.stop("n1")
		files, err := snapshot.OpenDir(filepath.Join(c.dirs["n1"], "snapshot"),
			snapshot.Options{Cluster: "test", Group: "default", Peer: "n1"})
		require.NoError(t, err)
		o := c.options("n1")
		store := &scarce{Store: files}
		store.times.Store(1)
		o.Snapshots = store
		_, err = node.Start(o)
		require.ErrorIs(t, err, vfs.ErrNoFiles)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
		require.NoError(t, files.Close())
		c.start("n1")
		require.Len(t, c.converge(), 100)
	})
}
