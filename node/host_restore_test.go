package node

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// One group skips ahead in the log that it shares with another, and both outlast a loss of power.
func TestHostedGroupSkipsToTheIndexOfItsBackup(t *testing.T) {
	const far raft.Index = 1_000_000_000_000
	var backup bytes.Buffer
	inRack(t, 1, func(t *testing.T, r *rack) {
		b, o := r.boxes[0], r.member("old", BootstrapIfEmpty)
		o.FirstIndex = far
		n, err := b.Start(o)
		require.NoError(t, err)
		b.add("old", "old")
		_, err = n.Backup(r.within(time.Minute), &backup)
		require.NoError(t, err)
	})
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.boxes[0].add(r.found("old", "other")...)

		require.NoError(t, r.boxes[1].node("old").Restore(r.within(time.Minute), &backup))

		for _, b := range r.boxes {
			b.losePower()
		}
		for _, b := range r.boxes {
			b.reopen()
		}
		for _, b := range r.boxes {
			b.expect(2, "old")
			b.expect(1, "other")
			require.Greater(t, b.node("old").Status().Applied, far)
			require.Less(t, b.node("other").Status().Applied, raft.Index(100))
		}
	})
}
