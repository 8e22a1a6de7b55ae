package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// The leader is cut off without a word. The next priority takes over, in one election.
func TestSilentLeaderIsReplaced(t *testing.T) {
	const ms = time.Millisecond
	for name, k := range map[string]struct{ option, roundTrip, earliest, latest time.Duration }{
		"by default":       {0, 0, 200 * ms, 350 * ms},
		"by the option":    {700 * ms, 0, 600 * ms, 750 * ms},
		"turned off":       {time.Second, 0, 1900 * ms, 3100 * ms}, // a timeout more for its priority
		"across a country": {0, 40 * ms, 400 * ms, 600 * ms},
		"across an ocean":  {0, 150 * ms, 900 * ms, 1200 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(o *node.Options) {
					o.ElectionTimeout, o.SuspicionTimeout, o.Store = 0, k.option, &memoryStore{}
					o.Peers = slices.Clone(o.Peers)
					o.Peers[0].Priority, o.Peers[2].Priority = 2, 1
				})
				link := transport.Link{DelayMin: k.roundTrip / 2, DelayMax: k.roundTrip / 2}
				c.setLinks(link)
				time.Sleep(10 * time.Second)
				before, next := c.nodes["n1"].Status(), c.nodes["n3"]
				require.Equal(t, node.Leader, before.Role)

				c.net.Partition([]string{before.Leader.Addr})
				time.Sleep(k.earliest)
				require.NotEqual(t, node.Leader, next.Status().Role)
				time.Sleep(k.latest - k.earliest)
				require.Equal(t, node.Leader, next.Status().Role)
				require.Equal(t, before.Term+1, next.Status().Term)
			})
		})
	}
}

func TestSuspicionTimeoutCoversThreeHeartbeats(t *testing.T) {
	_, err := node.Start(node.Options{SuspicionTimeout: 299 * time.Millisecond})
	require.ErrorContains(t, err,
		"Options.SuspicionTimeout is 299ms, need at least three times HeartbeatInterval, 300ms")
}
