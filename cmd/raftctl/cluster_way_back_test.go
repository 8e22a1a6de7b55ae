package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
)

// roomyDisk has room for an archive, whatever the real disk has.
type roomyDisk struct{ vfs.FS }

func (roomyDisk) Free(string) (int64, error) { return 1 << 40, nil }

func TestDrainWarnsBeforeTheWayBackIsRemoved(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "n1", "n2")
		s.virtual = true
		s.program = func(ctx context.Context, h node.HostOptions, o cluster.Options) (*cluster.Cluster, error) {
			defer vfs.Mount(h.Dir, roomyDisk{vfs.OS()})()
			o.Configure = func(_ string, o *node.Options) {
				o.ArchiveAge, o.Snapshot = time.Hour, node.SnapshotPolicy{Entries: 2, TrailingEntries: 1}
			}
			return cluster.Start(ctx, h, noteApp, o)
		}
		s.start("n1").fill("a")
		backups := t.TempDir()
		ctl(t, 0, "backup", backups, "--keep", "2")
		for range 20 {
			time.Sleep(time.Second)
			s.overwrite("a", "later")
		}
		s.start("n2")
		ctlUntil(t, 0, peerOf("n2").Addr+"  ", "members")

		require.Regexp(t, "warning: .* entries since the last scheduled backup", ctl(t, 0, "drain", "n1", "--yes"))
		ctlUntil(t, 0, "n1: has entries since the last scheduled backup", "members")
		ctlUntil(t, 0, "the processes that the group has left may have those entries", "members", "--group", "a")

		ctl(t, 0, "backup", backups, "--keep", "2")
		report := ctl(t, 0, "members")
		require.Contains(t, report, "last scheduled backup: ")
		require.NotContains(t, report, "entries since")
	})
}
