package speed

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyStallsOfSingleLinksAreLostPackets(t *testing.T) {
	// Each link stalls in every tenth survey. The second link does so the given number of surveys later.
	for later, want := range map[int]time.Duration{0: ms, 5: 200 * ms} {
		peers, now := Peers{{ID: "a"}, {ID: "b"}}, time.Duration(0)
		for survey := 1; survey < 50; survey++ {
			now += 250 * ms
			for i, p := range peers {
				trip := ms
				if survey%10 == i*later {
					trip = 200 * ms
				}
				peers.answered(now+trip, p, trip, 0)
			}
		}
		require.Equal(t, want, peers.trip(now, peers[0]))
		require.Equal(t, ms, peers.trip(now+stallMemory, peers[0]), "the stalls have ended")
	}
}
