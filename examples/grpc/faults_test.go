package main

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestRetryAcrossAFailoverAppliesOnce(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	l := g.startLoad(g.addOne)
	for range 3 {
		leader := g.leader()
		g.members[leader].Kill()
		l.awaitProgress()
		g.start(leader)
	}
	l.requireEachCallCountedOnce()

	// The load may not have lost a reply, so repeat one call that has certainly been applied.
	request := &counterpb.IncrementAndGetRequest{Delta: 1, Key: "k", Expires: timestamppb.New(time.Now().Add(5 * time.Minute))}
	first, err := retry(t.Context(), g.client.IncrementAndGet, request)
	require.NoError(t, err)
	g.members[g.leader()].Kill()
	again, err := retry(t.Context(), g.client.IncrementAndGet, request)
	require.NoError(t, err)
	require.Equal(t, first.Value, again.Value)
}

// The callers make only one attempt. They have keys, so that an election at the wrong moment can't fail the test.
func TestRollingRestartFailsNoCall(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	g := startGroup(t, 3)
	l := g.startLoad(func(ctx context.Context) (*counterpb.Value, error) {
		return g.client.IncrementAndGet(ctx, &counterpb.IncrementAndGetRequest{Delta: 1, Key: rand.Text()})
	})
	first := g.leader()
	for n := range g.members {
		i := (first + n) % len(g.members)
		g.members[i].Stop()
		g.start(i)
		_, err := retry(t.Context(), counterpb.NewCounterClient(g.connect(i, g.creds)).Get, &counterpb.GetRequest{})
		require.NoError(t, err, "the member catches up")
		l.awaitProgress()
	}
	l.requireEachCallCountedOnce()
}

func TestClientsLeaveAFrozenLeader(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	g := startGroup(t, 3)
	l := g.startLoad(g.addOne)
	frozen := g.members[g.leader()]

	frozen.Freeze()

	launch.Await(t, "no attempt goes to the frozen member", func() error {
		for range 50 {
			ctx, cancel := context.WithTimeout(t.Context(), attemptTime)
			_, err := g.client.Get(ctx, &counterpb.GetRequest{})
			cancel()
			if err != nil {
				return err
			}
		}
		return nil
	})
	l.awaitProgress()
	frozen.Thaw()
	l.requireEachCallCountedOnce()
}

func TestRenewalNeedsNoRestart(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	l := g.startLoad(g.addOne)
	for i, p := range g.peers {
		g.raftctl("cert renew tls/" + string(p.ID) + " --authority members.pem --days 365")

		var server peer.Peer
		_, err := counterpb.NewCounterClient(g.connect(i, g.creds)).Get(t.Context(), &counterpb.GetRequest{}, grpc.Peer(&server))
		require.NoError(t, err)
		expires := server.AuthInfo.(credentials.TLSInfo).State.PeerCertificates[0].NotAfter
		require.WithinDuration(t, time.Now().AddDate(0, 0, 365), expires, time.Hour)
	}
	l.requireEachCallCountedOnce()
}

func TestMembersRecoverFromSnapshots(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	l := g.startLoad(g.addOne)
	g.raftctl("snapshot")
	g.members[2].Kill()
	require.FileExists(t, filepath.Join(g.dir, "data/n3/log.db"))
	require.NoError(t, os.RemoveAll(filepath.Join(g.dir, "data/n3")))
	g.start(2)
	g.members[0].Kill()
	g.start(0)
	l.requireEachCallCountedOnce()

	for i := range g.members {
		reply, err := retry(t.Context(), counterpb.NewCounterClient(g.connect(i, g.creds)).Get, &counterpb.GetRequest{})
		require.NoError(t, err)
		require.Equal(t, l.calls.Load(), reply.Value)
	}
}

// The commands are those of the runbook's procedure for a lost quorum.
func TestSurvivorIsRecoveredAfterTwoDisksAreLost(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	survivor := counterpb.NewCounterClient(g.connect(0, g.creds))
	add := func() int64 {
		reply, err := increment(t.Context(), survivor, 1)
		require.NoError(t, err)
		return reply.Value
	}
	add()
	g.raftctl("snapshot")
	stored := add() // no snapshot has this write
	g.awaitSync(0)
	for _, m := range g.members {
		m.Kill()
	}
	require.NoError(t, os.RemoveAll(filepath.Join(g.dir, "data/n2")))
	require.NoError(t, os.RemoveAll(filepath.Join(g.dir, "data/n3")))

	require.Contains(t, g.raftctl("dir verify data/n1"), "none found")
	require.Contains(t, g.raftctl("dir recover data/n1"), "Nothing was changed")
	g.raftctl("dir recover data/n1 --yes")
	g.start(0)

	require.Equal(t, stored+1, add())
}
