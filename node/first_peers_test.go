package node_test

import (
	"bytes"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestOtherFirstPeersAtARestart: Options.Peers are ignored with a warning, because the log knows
// the members.
func TestOtherFirstPeersAtARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.write(c.leader(), 0, 1)
		c.stop("n1")
		for _, other := range []bool{false, true} {
			var said bytes.Buffer
			o := c.options("n1")
			o.Logger = slog.New(slog.NewTextHandler(&said, nil))
			if other {
				o.Peers = append(o.Peers, raft.Peer{ID: "n9", Addr: "n9:1"})
			}
			n, err := node.Start(o)
			require.NoError(t, err)
			require.Len(t, n.Status().Configuration.Voters, 1)
			require.NoError(t, n.Stop(t.Context()))
			warned := bytes.Contains(said.Bytes(), []byte("are not the group's first members"))
			require.Equal(t, other, warned)
		}
	})
}

// TestLaterMemberStartsWithTheSamePeers: a member that joins later is started with the same Options.Peers as the
// first ones, and so it is at a restart.
func TestLaterMemberStartsWithTheSamePeers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 3, func(o *node.Options) {
			if o.ID == "n4" {
				o.Logger = slog.New(slog.NewTextHandler(log, nil))
			}
		})
		c.write(c.leader(), 0, 10)
		c.dirs["n4"] = t.TempDir()
		require.Empty(t, c.start("n4").Status().Configuration.Voters)
		require.Equal(t, 1, log.count("waits until ChangePeers adds it"))
		conf := c.changed(c.leader(), node.Add(peer(4)))
		// The other three can commit the change before n4 has stored it.
		c.eventually(func() bool { return c.nodes["n4"].Status().Durable >= conf.Index })
		c.stop("n4")
		require.Len(t, c.start("n4").Status().Configuration.Voters, 4)
		require.Len(t, c.converge(), 10)
		require.Equal(t, 1, log.count("level=WARN"))
	})
}
