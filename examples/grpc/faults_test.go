package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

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
	first, err := g.addOne(withKey(t.Context(), "k"))
	require.NoError(t, err)
	g.members[g.leader()].Kill()
	again, err := g.addOne(withKey(t.Context(), "k"))
	require.NoError(t, err)
	require.Equal(t, first.Value, again.Value)
}

func TestRollingRestartFailsNoCall(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	g := startGroup(t, 3)
	l := g.startLoad(g.addOne)
	first := g.leader()
	for n := range g.members {
		i := (first + n) % len(g.members)
		g.members[i].Stop()
		g.start(i)
		g.getFrom(i)
		l.awaitProgress()
	}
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
		require.Equal(t, l.calls.Load(), g.getFrom(i))
	}
}

// The commands are those of the runbook's procedure for a lost quorum.
func TestSurvivorIsRecoveredAfterTwoDisksAreLost(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	add := func() int64 {
		reply, err := g.addOne(t.Context())
		require.NoError(t, err)
		return reply.Value
	}
	add()
	g.raftctl("snapshot")
	stored := add() // no snapshot has this write
	require.Equal(t, stored, g.getFrom(0))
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
