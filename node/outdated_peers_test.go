package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// onAllInterfaces is a transport whose own address does not tell whether its member has moved.
type onAllInterfaces struct{ transport.Transport }

func (onAllInterfaces) Addr() string { return "0.0.0.0:1" }

// No member has moved. A member takes itself for a copy only if its transport can't tell it otherwise.
func TestGroupRestartsWithOutdatedPeers(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.write(c.leader(), 0, 1)
		outdated := []raft.Peer{{ID: "n1", Addr: "old1:1"}, {ID: "n2", Addr: "old2:1"}, {ID: "n3", Addr: "old3:1"}}
		restart := func(peers []raft.Peer, knowsItsAddr bool) {
			c.change = func(o *node.Options) {
				o.Peers, o.Bootstrap = peers, node.BootstrapNever
				if !knowsItsAddr {
					o.Transport = onAllInterfaces{o.Transport}
				}
			}
			for _, p := range c.peers {
				c.stop(p.ID)
			}
			for _, p := range c.peers {
				c.start(p.ID)
			}
		}
		restart(outdated, true)
		require.Len(t, c.converge(), 1)

		// The members have served with this list, so it is no move.
		restart(outdated, false)
		require.Len(t, c.converge(), 1)

		restart([]raft.Peer{{ID: "n1", Addr: "other1:1"}, {ID: "n2", Addr: "other2:1"}, {ID: "n3", Addr: "other3:1"}}, false)
		time.Sleep(20 * electionTimeout)
		problems := fmt.Sprint(c.nodes["n1"].Health().Problems)
		_, err := c.nodes["n1"].Apply(within(t, time.Second), []byte("x"))
		for _, text := range []string{problems, fmt.Sprint(err)} {
			require.Contains(t, text, "the log has n2:1, but the stored address is not dialed")
			require.Contains(t, text, "restart with the present addresses of all members in Options.Peers")
		}

		for _, peers := range [][]raft.Peer{c.peers, nil} {
			restart(peers, false)
			require.Len(t, c.converge(), 1)
		}
	})
}
