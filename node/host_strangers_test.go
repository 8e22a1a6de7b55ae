package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Replicas move from one Host to a new one while a second is down, and the third is then lost. The
// groups are asleep by then, so nothing but the beat wakes them.
func TestHostThatHasMissedAMoveElectsTheNewReplica(t *testing.T) {
	inRack(t, 4, func(t *testing.T, r *rack) {
		lost, away, drained, fresh := r.boxes[0], r.boxes[1], r.boxes[2], r.boxes[3]
		added, groups := r.peers[3], numberedGroups(5)
		r.peers = r.peers[:3]
		for _, g := range groups {
			for _, b := range r.boxes[:3] {
				b.start(g, BootstrapIfEmpty)
			}
		}
		lost.add(groups...)
		away.expect(1, groups...)
		away.losePower()
		time.Sleep(5 * time.Second)
		for _, g := range groups {
			fresh.start(g, BootstrapNever)
			_, err := lost.node(g).ChangePeers(r.within(time.Minute), Add(added), Remove("h2"))
			require.NoError(t, err)
		}
		time.Sleep(5 * time.Second)
		drained.halt()
		lost.add(groups...)
		time.Sleep(time.Minute)
		lost.losePower()
		away.reopen()

		away.add(groups...)
		fresh.expect(3, groups...)
	})
}
