package node_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var oneToSpare = node.Health{Leads: true, CanCommit: true, Spare: 1}

// halfConnected is a transport whose streams for entries and commands may fail to connect.
type halfConnected struct {
	transport.Transport
	broken *atomic.Bool
}

func (h halfConnected) Send(addr string, msgs []raft.Message) {
	h.Transport.Send(addr, slices.DeleteFunc(slices.Clone(msgs), func(m raft.Message) bool {
		return m.Body.Bulk() && h.broken.Load()
	}))
}

func (h halfConnected) PeerError(string) error {
	if h.broken.Load() {
		return errors.New("lookup timed out")
	}
	return nil
}

func (halfConnected) KeepConnected(raft.GroupID, []raft.Peer) {}

func (halfConnected) CertificateExpires() time.Time { return time.Time{} }

func TestHealthOfAnIdleGroupWithoutStreamsForEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		c := newCluster(t, 3, func(o *node.Options) { o.Transport = halfConnected{o.Transport, &broken} })
		leader := c.leader()
		time.Sleep(20 * electionTimeout)
		require.Equal(t, oneToSpare, leader.Health())
		require.Zero(t, c.follower().Health())

		broken.Store(true)
		time.Sleep(3 * electionTimeout)
		h := leader.Health()
		require.False(t, h.OK() || h.CanCommit, h)
		require.Contains(t, fmt.Sprint(h.Problems), "the leader can't reach it: lookup timed out")
		require.Len(t, c.follower().Health().Problems, 2, "one for each other voter")

		broken.Store(false)
		time.Sleep(2 * electionTimeout)
		require.Equal(t, oneToSpare, leader.Health())
		c.stopAll()
		require.Equal(t, "stopped", leader.Health().Problems[0].Kind)
	})
}

func TestHealthWhileAMemberReplays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, id := c.leader(), c.follower().Status().ID
		for range 20 {
			leader.Submit([]byte("x"), nil)
		}
		time.Sleep(5 * electionTimeout)
		c.stop(id)
		c.change = func(o *node.Options) {
			o.StateMachine = &journal{before: func(raft.Entry) { time.Sleep(electionTimeout) }}
		}
		restarted := c.start(id)
		for range 30 {
			time.Sleep(electionTimeout / 2)
			h := leader.Health()
			require.True(t, h.CanCommit && !h.OK() && h.Spare == 0, h)
		}
		for _, n := range []*node.Node{leader, restarted} {
			require.Regexp(t, string(id)+`: has applied \d+ of \d+`, fmt.Sprint(n.Health().Problems))
		}
		time.Sleep(10 * electionTimeout)
		require.Equal(t, oneToSpare, leader.Health())
	})
}

func TestHealthOfALoneMemberThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMemoryCluster(t, 1, func(o *node.Options) {
			o.StateMachine = &journal{before: func(raft.Entry) { time.Sleep(10 * electionTimeout) }}
		}).leader()
		n.Submit([]byte("x"), nil)
		time.Sleep(7 * electionTimeout)
		require.False(t, n.Health().CanCommit)
		time.Sleep(20 * electionTimeout)
		require.Equal(t, node.Health{Leads: true, CanCommit: true}, n.Health())
	})
}

func TestTimeMovesOnAfterClocksWereAhead(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		var log logBuffer
		var seen atomic.Int64
		dir := t.TempDir()
		start := func(t *testing.T) (n *node.Node, write func() time.Duration) {
			n = newCluster(t, 1, func(o *node.Options) {
				o.Dir, o.Logger = dir, slog.New(slog.NewTextHandler(&log, nil))
				o.StateMachine = &journal{before: func(e raft.Entry) { seen.Store(e.Time.UnixNano()) }}
			}).leader()
			return n, func() time.Duration {
				_, err := n.Apply(t.Context(), []byte("x"))
				require.NoError(t, err)
				return time.Duration(seen.Load())
			}
		}
		var ahead time.Duration
		synctest.Test(t, func(t *testing.T) { // the clock of each bubble begins in 2000
			time.Sleep(10 * 365 * 24 * time.Hour)
			n, write := start(t)
			ahead = write()
			if snapshot {
				_, err := n.Snapshot(t.Context())
				require.NoError(t, err)
			}
		})
		synctest.Test(t, func(t *testing.T) {
			n, write := start(t)
			before := write()
			require.GreaterOrEqual(t, before, ahead)
			time.Sleep(10 * time.Second)
			require.Equal(t, 9*time.Second, write()-before)
			require.Equal(t, 1, log.count("ahead of the clocks"))
			require.True(t, n.Health().OK())
			require.Equal(t, "time-ahead", n.Health().Warnings[0].Kind)
		})
	}
}
