package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestRecoverWhileTheGroupHasALeader(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n3", "a")
	g.stop("n3")
	g.apply("n1", "b")
	majority, before := g.urls["n1"]+","+g.urls["n2"], files(t, g.dir("n3"))
	t.Setenv(remote.AddrVariable, majority)
	command := []string{"dir", "recover", g.dir("n3"), "--yes"}
	require.Contains(t, ctl(t, cli.ExitFailed, command...), "there is no need to recover")
	require.Equal(t, before, files(t, g.dir("n3")))

	other := newGroup(t, "n1", "n2", "n3")
	other.apply("n1", "c")
	t.Setenv(remote.AddrVariable, other.urls["n1"])
	ctl(t, 0, command...)
}

func TestRecoveryWarnsIfItCannotAskTheMembers(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n3", "a")
	g.stop("n3")
	const warning = "warning: the group may still have a leader"
	planWith := func(addr string) string {
		t.Setenv(remote.AddrVariable, addr)
		return ctl(t, 0, "dir", "recover", g.dir("n3"))
	}
	refuse := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	guarded, untrusted := httptest.NewServer(refuse), httptest.NewUnstartedServer(refuse)
	defer guarded.Close()
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	require.Contains(t, planWith(guarded.URL), warning)
	require.Contains(t, planWith(untrusted.URL), warning)
	require.NotContains(t, planWith(""), warning)

	// A server that drops each connection stands for a member that is gone.
	gone := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer gone.Close()
	require.NotContains(t, planWith(gone.URL), warning)
	t.Setenv(remote.HeaderVariable, "no colon")
	require.Contains(t, planWith(gone.URL), warning)
}

func TestRecoveryLooksPastAnEarlierAttempt(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3", "n4")
	g.apply("n1", "a")
	g.stop("n1")
	g.apply("n2", "b")
	for _, id := range []raft.PeerID{"n2", "n3", "n4"} {
		g.stop(id)
	}
	ctl(t, 0, "dir", "recover", g.dir("n1"), "--yes")

	both := []string{"dir", "recover", g.dir("n1"), g.dir("n2"), "--yes"}
	require.Contains(t, ctl(t, cli.ExitFailed, both...), "could overwrite the newer entries of n2")
	ctl(t, 0, append(both, "--voter", "n2="+peerOf("n2").Addr)...)

	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}

// After its recovery, n1 would lead alone, without the command b.
func TestEarlierAttemptIsNoPartOfAMajority(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n1")
	g.apply("n2", "b")
	g.stop("n2")
	g.stop("n3")
	ctl(t, 0, "dir", "recover", g.dir("n1"), "--yes")

	both := []string{"dir", "recover", g.dir("n1"), g.dir("n2"), "--yes"}
	require.Contains(t, ctl(t, cli.ExitFailed, both...), "could overwrite the newer entries of n2")
	require.Contains(t, ctl(t, cli.ExitFailed, append(both, g.dir("n3"))...), "n2, n3 are a majority, but an earlier recovery on n1")
	ctl(t, 0, append(both, "--voter", "n2="+peerOf("n2").Addr)...)

	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}

// n3 has the longest log, and refuses the first attempt. The operator gives up its write, as the health of n1 advises.
func TestRecoveryIsRepeatedWithoutAVoter(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3", "n4", "n5", "n6", "n7")
	g.apply("n1", "a")
	g.state("n2")
	g.stop("n1")
	g.stop("n2")
	g.apply("n3", "b")
	for _, id := range []raft.PeerID{"n3", "n4", "n5", "n6", "n7"} {
		g.stop(id)
	}
	recoverWith := func(voters ...raft.PeerID) []string {
		command := []string{"dir", "recover", g.dir("n1"), g.dir("n2"), "--yes"}
		for _, id := range voters {
			command = append(command, "--voter", fmt.Sprint(id, "=", peerOf(id).Addr))
		}
		return command
	}
	ctl(t, 0, recoverWith("n1", "n2", "n3")...)
	require.Contains(t, ctl(t, cli.ExitFailed, recoverWith("n3", "n2", "n1")...), "there is no need to recover")

	require.Contains(t, ctl(t, 0, recoverWith("n1", "n2")...), "No longer members: n3")

	for _, id := range []raft.PeerID{"n3", "n2", "n1"} {
		g.start(id)
	}
	require.Equal(t, "a", g.state("n1"))
}

// The terms of the two recoveries are random, so they don't tell that n1 was abandoned.
func TestRecoveryDoesNotCompareTheLogsOfTwoRecoveries(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.state("n2")
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		g.stop(id)
	}
	for _, id := range []raft.PeerID{"n1", "n2"} {
		ctl(t, 0, "dir", "recover", g.dir(id), "--yes")
		g.start(id)
		g.apply(id, string(id))
		g.stop(id)
	}

	out := ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n1"), g.dir("n2"), "--yes")

	require.Contains(t, out, "have had leaders under different recoveries")
}

func TestRecoveryChoosesALearner(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.start("n4")
	_, err := g.nodes["n1"].ChangePeers(t.Context(), node.AddLearner(peerOf("n4")))
	require.NoError(t, err)
	require.Equal(t, "a", g.state("n4"))
	g.stop("n1")
	g.apply("n4", "b")
	for _, id := range []raft.PeerID{"n2", "n3", "n4"} {
		g.stop(id)
	}
	out := ctl(t, 0, "dir", "recover", g.dir("n1"), g.dir("n4"), "--yes")
	require.Contains(t, out, "n4 is a new voter to n1")
	g.start("n1")
	g.start("n4")
	require.Equal(t, "ab", g.state("n1"))
}

func TestRecoveryWithTheMajorityThatWasGivenUp(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n1")
	g.apply("n2", "b")
	g.state("n3")
	g.stop("n2")
	g.stop("n3")
	ctl(t, 0, "dir", "recover", g.dir("n1"), "--yes")
	g.start("n1")
	g.apply("n1", "c")
	for _, id := range []raft.PeerID{"n2", "n3"} {
		g.start(id)
	}
	for _, id := range []raft.PeerID{"n2", "n3"} {
		require.Eventually(t, func() bool {
			return strings.Contains(fmt.Sprint(g.nodes[id].Health().Problems), "has stopped serving")
		}, time.Minute, 10*time.Millisecond)
	}
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		g.stop(id)
	}
	require.Contains(t, ctl(t, 0, "dir", "status", g.dir("n3")), "recovered without this member")
	out := ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n2"), g.dir("n3"), "--yes",
		"--voter", "n2=10.0.0.2:7000", "--voter", "n3=10.0.0.3:7000")
	require.Contains(t, out, "would never vote")
	out = ctl(t, 0, "dir", "recover", g.dir("n2"), "--yes")
	require.Contains(t, out, "it was given up in an earlier recovery")
	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}

func TestRecoverSaysWhichLogsItHasNotCompared(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3", "n4")
	g.apply("n1", "a")
	g.state("n2")
	for id := range g.nodes {
		g.stop(id)
	}
	command := []string{"dir", "recover", g.dir("n1"), "--voter", "n1=" + peerOf("n1").Addr, "--voter", "n2=" + peerOf("n2").Addr}

	require.NotContains(t, ctl(t, 0, append(command, g.dir("n2"))...), "NOT compared")
	require.Contains(t, ctl(t, 0, command...), "NOT compared with the log of n2.")
	require.Contains(t, ctl(t, 0, append(command, "--yes")...), "Recover only ONE directory")
}

func TestRecoverSaysThatTheSurvivorWasRemoved(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n3", "a")
	_, err := g.nodes["n1"].ChangePeers(t.Context(), node.Remove("n3"))
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		s := g.nodes["n3"].Status()
		_, member := s.Configuration.Peer("n3")
		return !member && s.Durable >= s.Configuration.Index
	}, time.Minute, 10*time.Millisecond)
	for id := range g.nodes {
		g.stop(id)
	}

	out := ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n3"), "--yes")

	require.Contains(t, out, "n3 was removed from the group")
	require.Contains(t, out, "--voter n3=HOST:PORT")
	ctl(t, 0, "dir", "recover", g.dir("n3"), "--yes", "--voter", "n3="+peerOf("n3").Addr)
}

func TestMembersSaysThatVotersHaveLostTheirLogs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n2")
	g.stop("n3")
	require.NoError(t, os.RemoveAll(g.dir("n2")))
	g.start("n2", peerOf("n1"), peerOf("n2"), peerOf("n3"))
	two := g.urls["n1"] + "," + g.urls["n2"]
	ctlUntil(t, 0, "have lost their logs, and have no vote: n2. Start n3", "members", "-a", two)

	require.NoError(t, os.RemoveAll(g.dir("n3")))
	g.start("n3")
	ctlUntil(t, 0, "have no vote: n2, n3. Start them on their old data", "members", "-a", two+","+g.urls["n3"])
}
