package systems

import (
	"bytes"
	"context"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/namespace"
	"github.com/jraft-go/jraft/transport"
)

// promised are the file systems on which docs/GUARANTEES.md promises that a full disk is harmless.
var promised = []string{"ext4", "xfs", "btrfs", "overlay-on-ext4", "overlay-on-btrfs"}

const copyWarning = "every write needs new disk space"

// The alert RaftDisk fires when LogRoom is below 256 MiB.
func TestLongRoomFollowsTheDisk(t *testing.T) {
	isolated(t, []string{"ext4"}, func(t *testing.T, system string) {
		disk := mount(t, system, 800)
		n := start(t, alone(disk+"/n1"))
		commit(t, n)
		alarming := func() bool { return n.Metrics().LogRoom < 256<<20 }
		awaitSpare(t, disk+"/n1")
		for range 3 { // in the end, the log has nothing else to do
			fill(t, disk)
			eventually(t, "the alert fires", alarming)
			require.NoError(t, os.Remove(disk+"/other"))
			eventually(t, "the alert ends", func() bool { return !alarming() })
		}
	})
}

// docs/RUNBOOK.md: move to larger disks, "although no command is accepted".
func TestLongFullDisksCanBeLeft(t *testing.T) {
	isolated(t, promised, func(t *testing.T, system string) {
		network := transport.NewNetwork(1)
		var peers []raft.Peer
		for _, id := range []string{"n1", "n2", "n3", "n4", "n5"} {
			peers = append(peers, raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"})
		}
		disks := []string{mount(t, system, 128), mount(t, system, 128), mount(t, system, 128)}
		var members []*node.Node
		for i, p := range peers {
			o := node.Options{ID: p.ID, Dir: t.TempDir(), StateMachine: stateless{},
				Transport: network.Transport(p.Addr)}
			if i < len(disks) {
				o.Dir, o.Peers = disks[i]+"/data", peers[:3]
			}
			members = append(members, start(t, o))
		}
		n3 := members[2]
		commit(t, n3)
		for _, disk := range disks {
			awaitSpare(t, disk+"/data")
			fill(t, disk)
		}
		for _, disk := range disks { // a member may have freed some blocks meanwhile
			fill(t, disk)
		}
		eventually(t, "n3, n4 and n5 are the voters", func() bool {
			_, err := n3.ChangePeers(soon(t), node.Add(peers[3:]...), node.Remove("n1", "n2"))
			t.Log(err) // an election may come in between
			c := n3.Status().Configuration
			_, stays := c.Peer("n1")
			return !stays && len(c.Voters) == 3
		})
		commit(t, n3)
	})
}

// A member restarts, serves reads, and refuses commands once its segments are used up.
func TestLongRestartOnAFullDisk(t *testing.T) {
	isolated(t, promised, func(t *testing.T, system string) {
		disk := mount(t, system, 128)
		n := start(t, alone(disk+"/n1"))
		commit(t, n)
		awaitSpare(t, disk+"/n1")
		require.NoError(t, n.Stop(soon(t)))
		fill(t, disk)

		var said journal
		o := alone(disk + "/n1")
		o.Logger = said.logger()
		n = start(t, o)
		_, err := n.Read(soon(t))
		require.NoError(t, err)
		for ctx := soon(t); err == nil; {
			_, err = n.Apply(ctx, make([]byte, 64<<10))
		}
		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		require.NoError(t, n.Stop(soon(t)))
		require.NotContains(t, said.String(), copyWarning)
	})
}

func TestLongBoltLogVotesOnAFullDisk(t *testing.T) {
	isolated(t, []string{"btrfs"}, func(t *testing.T, system string) {
		var said journal
		disk, o := mount(t, system, 128), boltlog.Options{Peer: "n1", Logger: said.logger()}
		vote := func(file string, from, to raft.Term) {
			s, err := boltlog.Open(disk+file, o)
			require.NoError(t, err)
			for term := from; term <= to; term++ {
				require.NoError(t, s.Write([]logmanager.Write{
					{Group: "g", HardState: &raft.HardState{Term: term, Vote: "n1"}},
				}))
			}
			require.NoError(t, s.Close())
		}
		vote("/log.db", 1, 1)
		require.Empty(t, said.String())
		namespace.Prepare(t, disk, "cat log.db >copy.db")
		vote("/copy.db", 2, 2)
		require.Contains(t, said.String(), copyWarning)
		fill(t, disk)
		vote("/log.db", 2, 50)
	})
}

// Where the promises can't be kept, the member says so, and refuses commands in time.
func TestLongLogThatIsCopiedOnWrite(t *testing.T) {
	copies := map[string][2]string{
		"shared-on-xfs":     {"xfs", "cp -a --reflink=always n1 copy"},
		"snapshot-of-btrfs": {"btrfs", "btrfs -q subvolume snapshot . copy"},
		"older-on-btrfs":    {"btrfs", "f=n1/log/log-00000001.seg; cat $f >new; mv new $f"},
	}
	cases := []string{"shared-on-xfs", "snapshot-of-btrfs", "older-on-btrfs"}
	isolated(t, cases, func(t *testing.T, name string) {
		disk := mount(t, copies[name][0], 128)
		n := start(t, alone(disk+"/n1"))
		commit(t, n)
		require.NoError(t, n.Stop(soon(t)))
		namespace.Prepare(t, disk, copies[name][1]+"; sync -f .")

		var said journal
		o := alone(disk + "/n1")
		o.Logger = said.logger()
		n = start(t, o)
		commit(t, n)
		eventually(t, "the warning", func() bool { return strings.Contains(said.String(), copyWarning) })
		if name != "older-on-btrfs" { // the commit may have unshared all that was shared
			return
		}
		awaitSpare(t, disk+"/n1")
		fill(t, disk)
		eventually(t, "the disk is full", func() bool { return n.Status().DiskFull })
		_, err := n.Apply(soon(t), []byte("x"))
		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.NoError(t, os.Remove(disk+"/other"))
		commit(t, n)

		require.NoError(t, n.Stop(soon(t)))
		fill(t, disk)
		s, err := logmanager.OpenDir(disk+"/n1/log", logmanager.SegmentOptions{Peer: "n1"})
		require.NoError(t, err, "a log that was closed opens without a write")
		require.NoError(t, s.Close())
	})
}

// docs/internals/FORMAT.md: a segment has "the disk space for it", while another program keeps
// trying.
func TestLongReusedSegmentKeepsItsSpace(t *testing.T) {
	isolated(t, []string{"ext4", "xfs", "overlay-on-xfs"}, func(t *testing.T, system string) {
		disk := mount(t, system, 128)
		s := reusing(t, disk+"/log")
		before := allocated(t, disk+"/log/"+fourth)
		require.True(t, isReused(t, disk+"/log/"+fourth))
		fill(t, disk)

		ctx, cancel := context.WithCancel(t.Context())
		var neighbor sync.WaitGroup
		defer neighbor.Wait()
		defer cancel()
		other, err := os.OpenFile(disk+"/other", os.O_WRONLY|os.O_APPEND, 0)
		require.NoError(t, err)
		neighbor.Go(func() {
			defer other.Close()
			for b := make([]byte, 64<<10); ctx.Err() == nil; {
				_, _ = other.Write(b)
			}
		})
		for i := range 100 {
			require.NoError(t, s.Close())
			s, err = logmanager.OpenDir(disk+"/log", reusingOptions)
			require.NoError(t, err, "restart %d", i)
		}
		require.NoError(t, s.Close())
		require.GreaterOrEqual(t, allocated(t, disk+"/log/"+fourth), before)
	})
}

func TestLongNoReuseOnAnOverlayOnBtrfs(t *testing.T) {
	isolated(t, []string{"overlay-on-btrfs"}, func(t *testing.T, system string) {
		dir := mount(t, system, 256) + "/log"
		require.NoError(t, reusing(t, dir).Close())
		require.False(t, isReused(t, dir+"/"+fourth))
	})
}

const fourth = "log-00000004.seg"

var reusingOptions = logmanager.SegmentOptions{
	Peer: "n1", FirstSegmentBytes: 4 << 20, MaxSegmentBytes: 4 << 20,
}

// reusing returns a log that has just begun its fourth segment, and has compacted the others.
func reusing(t *testing.T, dir string) *logmanager.Segments {
	o := reusingOptions
	o.Salt = 1
	s, err := logmanager.OpenSegments(vfs.OS(), dir, o)
	require.NoError(t, err)
	for i := range raft.Index(3*7 + 1) {
		e, _ := raft.MakeEntry(nil, 0, i+1, raft.EntryCommand, bytes.Repeat([]byte("x"), 512<<10))
		w := logmanager.Write{Group: "g", Compact: i, Entries: []raft.Entry{e}}
		require.NoError(t, s.Write([]logmanager.Write{w}))
		require.NoError(t, s.Prepare())
	}
	return s
}

func isReused(t *testing.T, segment string) bool {
	text, err := os.ReadFile(segment)
	require.NoError(t, err)
	return text[507] == 1
}

func allocated(t *testing.T, file string) int64 {
	var s syscall.Stat_t
	require.NoError(t, syscall.Stat(file, &s))
	return min(s.Blocks*512, s.Size)
}
