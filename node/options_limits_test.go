package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// The suite test/options tries many values of each option. These tests cover what one value on all members can't show.

func TestHostWarnsOnceForAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		link := transport.NewNetwork(1).Transport("n1:1")
		defer link.Close()
		h, err := node.NewHost(node.HostOptions{
			ID: "n1", Dir: t.TempDir(), Transport: sized{link, 1 << 20}, ElectionTimeout: math.MaxInt64,
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		require.NoError(t, err)
		defer h.Stop(context.Background())

		for i := range 3 {
			n, err := h.Start(node.Options{
				Group: raft.GroupID(fmt.Sprint("g", i)), StateMachine: nothing{}, MaxCommandBytes: 1000,
				Snapshot: node.SnapshotPolicy{Every: time.Duration(60 + i)},
			})
			require.NoError(t, err)
			require.NoError(t, n.Tune(n.Tuning()))
		}

		synctest.Wait()
		require.Equal(t, 1, log.count("raft: HostOptions.ElectionTimeout is"))
		require.Equal(t, 1, log.count("raft: HostOptions.Transport is limited to messages of 1048576 bytes"))
		require.Equal(t, 1, log.count("raft: Options.Snapshot.Every is 60ns"))
		require.Equal(t, 3, log.count("raft: HostOptions.")+log.count("raft: Options.")+log.count("raft: Tuning."))
	})
}

// limitedGroup starts three members in virtual time. change gets the options of each member.
func limitedGroup(t *testing.T, change func(*node.Options)) []*node.Node {
	removeDirsLast(t)
	network := transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1", Priority: 1}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	var all []*node.Node
	for _, p := range peers {
		link := network.Transport(p.Addr)
		t.Cleanup(func() { require.NoError(t, link.Close()) })
		o := node.Options{
			ID: p.ID, Dir: t.TempDir(), Store: &memoryStore{}, StateMachine: &journal{}, Transport: link, Peers: peers,
			Bootstrap: node.BootstrapIfEmpty, Logger: slog.New(slog.DiscardHandler),
		}
		change(&o)
		n, err := node.Start(o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, n.Stop(within(t, time.Minute))) })
		all = append(all, n)
	}
	require.Eventually(t, func() bool { return all[0].Status().Role == node.Leader }, time.Minute, 10*time.Millisecond)
	_, err := all[1].Apply(within(t, time.Minute), []byte("a"))
	require.NoError(t, err)
	return all
}

func TestErrorsOfLargeCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		follower := limitedGroup(t, func(o *node.Options) {
			o.MaxCommandBytes = 2000
			if o.ID == "n1" {
				o.MaxCommandBytes = 1000
			}
		})[1]
		key := node.OnceByKey("k", time.Now().Add(time.Minute))

		_, own := follower.Apply(within(t, time.Minute), make([]byte, 2001))
		_, keyed := follower.Apply(within(t, time.Minute), make([]byte, 2000), key)
		_, leaders := follower.Apply(within(t, time.Minute), make([]byte, 1500))

		require.ErrorContains(t, own, "the command has 2001 bytes, Options.MaxCommandBytes is 2000")
		require.ErrorContains(t, keyed, "the command has 2000 bytes, and its key or session takes 33 more, Options.MaxCommandBytes is 2000")
		require.ErrorContains(t, leaders, "the command has 1500 bytes, which exceeds Options.MaxCommandBytes on the leader")
		for _, err := range []error{own, keyed, leaders} {
			require.ErrorIs(t, err, raft.ErrTooLarge)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			require.NotContains(t, err.Error(), "safe to retry")
		}
	})
}

// longPeers returns n peers, each of which takes about 330 bytes of a configuration.
func longPeers(n int) (peers []raft.Peer) {
	for i := range n {
		peers = append(peers, raft.Peer{
			ID: raft.PeerID(fmt.Sprintf("%064d", i)), Addr: fmt.Sprintf("h%03d%s:7000", i, strings.Repeat("."+strings.Repeat("x", 59), 4)),
		})
	}
	return peers
}

func TestConfigurationAboveTheLimitIsRefused(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		all := limitedGroup(t, func(o *node.Options) { o.Labels = map[string]string{"zone": "a"} })
		change := func(c node.Change) error {
			_, err := all[1].ChangePeers(within(t, time.Minute), c)
			return err
		}
		peers := longPeers(210)
		require.NoError(t, change(node.AddLearner(peers[:100]...)))
		require.NoError(t, change(node.AddLearner(peers[100:190]...)))

		var err error
		added := 190
		for ; err == nil; added++ {
			err = change(node.AddLearner(peers[added]))
		}

		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		require.ErrorContains(t, err, "the limit is 65024")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		_, err = all[0].Snapshot(within(t, time.Minute))
		require.NoError(t, err, "the largest configuration fits into a snapshot")
		require.NoError(t, change(node.Remove(peers[0].ID)))
		require.NoError(t, change(node.Remove("n3")))
		require.NoError(t, all[0].Err())
	})
}

func TestConfigurationMustFitIntoAMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := limitedGroup(t, func(o *node.Options) {
			o.Transport, o.MaxCommandBytes, o.Replication.BatchBytes = sized{o.Transport, 2000}, 1000, 1000
		})[0]

		_, err := leader.ChangePeers(within(t, time.Minute), node.AddLearner(longPeers(6)...))

		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		_, err = leader.Apply(within(t, time.Minute), []byte("a"))
		require.NoError(t, err)
	})
}

func TestFirstPeersAboveTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		link := transport.NewNetwork(1).Transport("n1:1")
		defer link.Close()
		self := raft.Peer{ID: "n1", Addr: "n1:1"}
		o := node.Options{
			ID: "n1", Dir: t.TempDir(), StateMachine: nothing{}, Transport: link, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		}
		start := func(peers ...raft.Peer) (*node.Node, error) {
			o.Peers = append(peers, self)
			return node.Start(o)
		}

		// These voters fit into a configuration, but not with the IDs of their data directories.
		_, err := start(longPeers(180)...)
		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		require.ErrorContains(t, err, "Options.Peers")

		// A member with a log takes only addresses from the list, so it starts.
		n, err := start(raft.Peer{ID: "n2", Addr: "n2:1"})
		require.NoError(t, err)
		require.ErrorIs(t, n.ResetPeers(within(t, time.Minute), append(longPeers(180), self)), raft.ErrBadConfiguration)
		require.NoError(t, n.ResetPeers(within(t, time.Minute), []raft.Peer{self}))
		require.NoError(t, n.Stop(within(t, time.Minute)))
		n, err = start(longPeers(180)...)
		require.NoError(t, err)
		require.Equal(t, 1, log.count("Options.Peers is a list of"))
		require.NoError(t, n.Stop(within(t, time.Minute)))
	})
}

// The log since the older snapshot may have four times TrailingBytes, which must not overflow.
func TestLargestTrailingBytesKeepsTheLogOfAnOlderSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := limitedGroup(t, func(o *node.Options) {
			o.Snapshot = node.SnapshotPolicy{TrailingEntries: -1, TrailingBytes: math.MaxInt64}
		})[0]
		var written [2]raft.Index

		for i := range written {
			result, err := leader.Apply(within(t, time.Minute), make([]byte, 1<<20))
			require.NoError(t, err)
			_, err = leader.Snapshot(within(t, time.Minute))
			require.NoError(t, err)
			written[i] = result.Index
		}

		time.Sleep(time.Second) // for the next status
		require.Equal(t, written[0]+1, leader.Status().First)
	})
}

func TestPingsFollowALoweredTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := limitedGroup(t, func(*node.Options) {})
		// The leader is raised last, and lowered first.
		for _, n := range slices.Backward(all) {
			require.NoError(t, n.Tune(node.Tuning{ElectionTimeout: time.Minute}))
		}
		time.Sleep(10 * time.Second)

		for _, n := range all {
			require.NoError(t, n.Tune(node.Tuning{}))
		}
		time.Sleep(10 * time.Second)

		require.Empty(t, all[0].Health().Problems)
	})
}

// A program gives one member an endless timeout, so that this member never campaigns. An overflow would make the member
// spin, which stops the virtual time.
func TestEndlessTimeoutsOnOneMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := limitedGroup(t, func(o *node.Options) {
			if o.ID == "n3" {
				o.ElectionTimeout, o.SuspicionTimeout, o.HangTimeout = math.MaxInt64, math.MaxInt64, math.MaxInt64
			}
		})
		require.NoError(t, all[1].Tune(node.Tuning{ElectionTimeout: math.MaxInt64}))
		term := all[0].Status().Term

		time.Sleep(10 * time.Second)

		require.Empty(t, all[0].Health().Problems, "the followers ping as often as the leader expects")
		for _, n := range all {
			_, err := n.Apply(within(t, time.Minute), []byte("a"))
			require.NoError(t, err)
			require.Equal(t, term, n.Status().Term)
		}
		require.EqualValues(t, int64(math.MaxInt64), all[2].Tuning().ElectionTimeout)
	})
}
