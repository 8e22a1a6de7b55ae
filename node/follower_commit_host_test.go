package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/transport"
)

func TestFollowerCommitWakesASleepingGroup(t *testing.T) {
	const trip = 40 * time.Millisecond
	inRack(t, 3, func(t *testing.T, r *rack) {
		for i, b := range r.boxes {
			for _, to := range r.peers {
				r.net.SetLink(r.peers[i].Addr, to.Addr, transport.Link{DelayMin: trip / 2, DelayMax: trip / 2})
			}
			o := r.member("g", BootstrapIfEmpty)
			o.FollowerCommit = true
			_, err := b.Start(o)
			require.NoError(t, err)
		}
		r.boxes[0].expect(0, "g")
		for i, b := range r.boxes {
			require.Eventually(t, func() bool { return b.node("g").Status().Sleeping }, time.Minute, time.Second)
			began := time.Now()
			b.add("g")
			require.InEpsilon(t, trip, time.Since(began), 0.15)
			r.boxes[(i+1)%3].expect(i+1, "g")
		}
	})
}
