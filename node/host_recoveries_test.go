package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// Three of seven Hosts survive, and each is recovered. Each group draws its own terms, so one run tries many orders of them.
func TestHostsKeepTheLongestRecoveredLogs(t *testing.T) {
	slow.Test(t)
	inRack(t, 7, func(t *testing.T, r *rack) {
		longest, shorter, late := r.boxes[0], r.boxes[1], r.boxes[2]
		groups := r.found(numberedGroups(12)...)
		longest.add(groups...)
		time.Sleep(10 * time.Second)
		shorter.halt()
		late.halt()
		longest.expect(1, groups...)
		longest.add(groups...)
		for _, b := range r.boxes {
			b.halt()
		}
		for _, b := range r.boxes[:3] {
			b.reopen()
			for _, g := range groups {
				require.NoError(t, b.node(g).ResetPeers(r.within(time.Minute), r.peers[:3], Force()))
			}
			b.halt()
		}

		shorter.reopen()
		time.Sleep(time.Minute)
		longest.reopen()
		shorter.expect(2, groups...)
		shorter.add(groups...)

		longest.halt()
		shorter.halt()
		late.reopen()
		shorter.reopen()
		time.Sleep(time.Minute)
		longest.reopen()
		late.expect(3, groups...)
	}, onRealDisk)
}
