package snapshot_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// A member takes the snapshots before and after a gap, and loses power after each file operation. test/compat checks what
// earlier releases make of the guard.
func TestGuardExistsWhileAGapMayFollow(t *testing.T) {
	marker, later := metaAt(at(12)), metaAt(at(1001))
	marker.Configuration.SkipTo = at(1000)
	for steps, done := 0, false; !done; steps++ {
		files := mem(uint64(steps))
		s := open(t, files, "s")
		save := func(meta raft.SnapshotMeta) bool {
			w, err := s.Create(meta)
			if err == nil {
				_, err = w.Commit()
			}
			return err == nil
		}
		guarded := func() bool {
			names, err := files.List("s")
			return err != nil || slices.Contains(names, "mark-00000000000000000001-9999999999")
		}
		require.Less(t, steps, 200, "the guard is never removed")

		files.StopAfter(steps)
		done = save(marker) && save(later) && !guarded()
		files.Crash(vfs.KeepSome)
		s = open(t, files, "s")

		newest, _ := s.Newest()
		require.Equal(t, newest.Last == marker.Last, guarded(), "after %d steps", steps)
		require.Empty(t, s.Problems())
	}
}
