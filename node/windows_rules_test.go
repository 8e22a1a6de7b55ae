package node_test

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// TestGroupUnderWindowsRules: members fill and remove segments, take, install and remove snapshots,
// and restore a backup, and never rename or remove a file that they have open.
func TestGroupUnderWindowsRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := &logBuffer{}
		logger := slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
		var logs []*logmanager.Segments
		t.Cleanup(func() {
			for _, log := range logs {
				require.NoError(t, log.Close())
			}
		})
		opened, disks := map[raft.PeerID]node.Options{}, map[raft.PeerID]*vfs.Mem{}
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Logger = logger
			if before, ok := opened[o.ID]; ok {
				o.Store, o.Snapshots = before.Store, before.Snapshots
				return
			}
			disk := vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
			disk.UseWindowsRules()
			log, err := logmanager.StartSegments(disk, "log", logmanager.SegmentOptions{Peer: o.ID,
				FirstSegmentBytes: 2048, MaxSegmentBytes: 2048, Logger: logger})
			require.NoError(t, err)
			o.Store = log
			o.Snapshots, err = snapshot.Open(disk, "snapshot", snapshot.Options{Cluster: o.Cluster,
				Group: "default", Peer: o.ID, Keep: 1, Logger: logger})
			require.NoError(t, err)
			opened[o.ID], disks[o.ID], logs = *o, disk, append(logs, log)
		})
		lead, away := c.leader(), c.follower().Status().ID
		c.stop(away)
		c.write(lead, 0, 100)
		var backup bytes.Buffer
		_, err := lead.Backup(within(t, time.Minute), &backup)
		require.NoError(t, err)
		c.write(lead, 100, 200)
		c.snapshot(lead)
		c.start(away)
		require.Len(t, c.converge(), 200)
		require.Equal(t, int64(1), c.machine[away].restores.Load())

		require.NoError(t, lead.Restore(within(t, time.Minute), &backup))
		require.Len(t, c.converge(), 100)
		for _, n := range c.nodes {
			c.snapshot(n)
		}
		time.Sleep(time.Second)
		delete(disks, away) // its short log may still begin in the first segment
		for _, disk := range disks {
			names, err := disk.List("log")
			require.NoError(t, err)
			require.NotContains(t, names, "log-00000001.seg")
		}
		require.Zero(t, logged.count(vfs.ErrFileOpen.Error()))
	})
}
