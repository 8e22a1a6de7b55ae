package node

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// noRoomForBackups is a disk on which the temporary copy of a backup can't be created.
type noRoomForBackups struct{ vfs.FS }

func (d noRoomForBackups) Create(name string) (vfs.File, error) {
	if strings.Contains(name, "staged") {
		return nil, vfs.ErrNoSpace
	}
	return d.FS.Create(name)
}

// A replica that waited with its copy of a backup would keep the disk full for all groups.
func TestReplicaOfAHostFailsIfABackupDoesNotFit(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := r.found("restored", "other")
		r.boxes[0].add(groups...)
		var backup bytes.Buffer
		_, err := r.boxes[0].node("restored").Backup(r.within(time.Minute), &backup)
		require.NoError(t, err)
		replica := r.boxes[2].node("restored")

		require.NoError(t, r.boxes[0].node("restored").Restore(r.within(time.Minute), &backup))
		require.Eventually(t, func() bool { return replica.Err() != nil }, time.Minute, 10*time.Millisecond)
		require.ErrorIs(t, replica.Err(), raft.ErrDiskFull)
		r.boxes[2].add("other")
	}, func(b *box) {
		if b.options.ID == "h2" {
			b.files = noRoomForBackups{b.disk}
		}
	})
}
