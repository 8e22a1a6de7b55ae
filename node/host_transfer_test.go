package node

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/transport"
)

// The balancing of leaders calls TransferLeadership, often on a group that was asleep until a moment ago.
func TestTransferOnAHostFailsNoImport(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		r.boxes[0].lead("g")
		for _, from := range r.peers {
			for _, to := range r.peers {
				r.net.SetLink(from.Addr, to.Addr, transport.Link{DelayMin: 10 * time.Millisecond, DelayMax: 10 * time.Millisecond})
			}
		}
		time.Sleep(time.Minute)
		const rows = 50
		var running sync.WaitGroup
		for _, b := range r.boxes {
			running.Add(rows)
			running.Go(func() {
				for range rows {
					b.node("g").SubmitWait(t.Context(), []byte("row"), func(_ Result, err error) {
						assert.NoError(t, err)
						running.Done()
					})
					time.Sleep(3 * time.Millisecond)
				}
			})
		}

		_, err := r.boxes[0].node("g").TransferLeadership(r.within(time.Minute), r.peers[1].ID)

		running.Wait()
		require.NoError(t, err)
		r.boxes[2].expect(3*rows, "g")
	})
}
