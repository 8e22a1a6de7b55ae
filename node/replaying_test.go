package node_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// replayTime is how long n1 needs for its log in [withReplayingFavorite].
const replayTime = 20 * time.Second

// withReplayingFavorite runs a test on three members, of which n1 has the highest priority, leads,
// and from now on applies every command but "quick" slowly.
func withReplayingFavorite(t *testing.T, test func(*testing.T, *cluster), options ...func(*node.Options)) {
	const entries = 100
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := newCluster(t, 3, func(o *node.Options) {
			o.Peers = slices.Clone(o.Peers)
			o.ElectionTimeout, o.Peers[0].Priority = time.Second, 10
			for _, set := range options {
				set(o)
			}
			if o.ID == "n1" {
				o.StateMachine = &journal{before: func(e raft.Entry) {
					if slow.Load() && string(e.Data) != "quick" {
						time.Sleep(replayTime / entries)
					}
				}}
			}
		})
		c.eventually(func() bool { return c.nodes["n1"].Status().Role == node.Leader })
		for i := range entries {
			_, err := c.nodes["n1"].Apply(t.Context(), number(i))
			require.NoError(t, err)
		}
		slow.Store(true)
		defer slow.Store(false)
		test(t, c)
	})
}

// restartFavorite restarts n1, and returns the member that has taken over.
func (c *cluster) restartFavorite() *node.Node {
	c.stop("n1")
	lead := c.leader()
	c.start("n1")
	return lead
}

func TestPriorityWaitsForTheReplay(t *testing.T) {
	slow.Test(t)
	withReplayingFavorite(t, func(t *testing.T, c *cluster) {
		lead := c.restartFavorite()
		term := lead.Status().Term
		for range replayTime / time.Second {
			_, err := lead.Apply(within(t, 100*time.Millisecond), []byte("quick"))
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		require.Equal(t, term, lead.Status().Term)
		c.eventually(func() bool { return c.nodes["n1"].Status().Role == node.Leader })
	})
}

func TestTransferToAReplayingMemberIsRefused(t *testing.T) {
	slow.Test(t)
	withReplayingFavorite(t, func(t *testing.T, c *cluster) {
		lead := c.restartFavorite()
		_, err := lead.TransferLeadership(t.Context(), "n1")
		require.ErrorIs(t, err, raft.ErrCatchUp)
		require.ErrorContains(t, err, "n1 still replays its log")
		require.Same(t, lead, c.leader())
	})
}

func TestReadyMemberSucceedsTheLeader(t *testing.T) {
	slow.Test(t)
	for name, end := range map[string]func(*cluster, *node.Node){
		"transfer": func(c *cluster, n *node.Node) {
			_, err := n.TransferLeadership(c.t.Context(), "")
			require.NoError(c.t, err)
		},
		"stop at once": func(c *cluster, n *node.Node) { c.stop(n.Status().ID) },
		"stop later": func(c *cluster, n *node.Node) {
			time.Sleep(3 * time.Second)
			c.stop(n.Status().ID)
		},
		"death": func(c *cluster, n *node.Node) {
			time.Sleep(time.Second)
			ended, cancel := context.WithCancel(c.t.Context())
			cancel()
			_ = n.Stop(ended) // without handing over
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplayingFavorite(t, func(t *testing.T, c *cluster) {
				lead := c.restartFavorite()
				term := lead.Status().Term
				end(c, lead)
				time.Sleep(5 * time.Second)
				s := c.nodes["n1"].Status()
				require.Equal(t, node.Follower, s.Role)
				require.Equal(t, term+1, s.Term)
			})
		})
	}
}

// When a whole group starts, nobody knows yet who will be ready first.
func TestReplayingLeaderHandsOver(t *testing.T) {
	slow.Test(t)
	withReplayingFavorite(t, func(t *testing.T, c *cluster) {
		for _, id := range []raft.PeerID{"n3", "n2", "n1"} {
			c.stop(id)
		}
		for _, p := range c.peers {
			c.start(p.ID)
		}
		c.eventually(func() bool { return c.nodes["n1"].Status().Role == node.Leader })
		time.Sleep(2 * time.Second)
		require.Equal(t, node.Follower, c.nodes["n1"].Status().Role)
	})
}

// A lag alone moves no leader. This leader is also slower than the others, for which it would hand over by default.
func TestLeaderThatFallsBehindUnderLoadStays(t *testing.T) {
	slow.Test(t)
	withReplayingFavorite(t, func(t *testing.T, c *cluster) {
		term := c.nodes["n1"].Status().Term
		for i := range 50 {
			_, err := c.nodes["n2"].Apply(t.Context(), number(i))
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(replayTime)
		require.Equal(t, term, c.nodes["n1"].Status().Term)
	}, func(o *node.Options) { o.KeepSlowLeader = true })
}
