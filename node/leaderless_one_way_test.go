package node_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A peer whose certificate names the wrong host can connect, but can't be connected to.
func TestNoLeaderNamesVoterThatIsHeardButUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		stores := map[raft.PeerID]*memoryStore{"n1": {}, "n2": {}, "n3": {}, "n4": {}}
		c := newCluster(t, 4, func(o *node.Options) {
			o.Store, o.Transport = stores[o.ID], halfConnected{o.Transport, &broken}
		})
		c.leader()
		c.stop("n3")
		c.stop("n4")
		time.Sleep(8 * time.Second)
		broken.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.nodes["n1"].Apply(ctx, []byte("x"))
		require.ErrorContains(t, err, "n2 at n2:1 can't be reached (lookup timed out)")
	})
}
