package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestAddressesAsIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		c.change = func(o *node.Options) { o.Transport = c.net.Transport(string(o.ID)) }
		var err error
		c.peers, err = raft.ParsePeers("host:4002=host:4002,[::1]:4002=[::1]:4002")
		require.NoError(t, err)
		for _, p := range c.peers {
			c.dirs[p.ID] = t.TempDir()
			c.start(p.ID)
			defer c.transports[p.ID].Close()
		}
		c.write(c.leader(), 0, 3)
		for _, p := range c.peers {
			time.Sleep(time.Second)
			_, err := c.nodes[p.ID].Snapshot(t.Context())
			require.NoError(t, err)
			c.stop(p.ID)
			c.start(p.ID)
		}
		require.Len(t, c.converge(), 3)
	})
}
