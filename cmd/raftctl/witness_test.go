package main

import (
	"os"
	"path/filepath"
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

// newWitnessGroup returns a group of full voters, to which raftctl has added the witness w1. Every
// id that begins with w starts as a witness. The first address is that of w1.
func newWitnessGroup(t *testing.T, full ...raft.PeerID) *group {
	g := newGroupWith(t, func(o *node.Options) { o.Witness = o.ID[0] == 'w' }, full...)
	g.apply("n1", "a")
	g.start("w1")
	addrs := []string{g.urls["w1"]}
	for _, id := range full {
		addrs = append(addrs, g.urls[id])
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "add", "w1=w1:7000", "-a", g.urls["n1"]),
		"it runs as a witness")
	require.Contains(t, ctl(t, 0, "add", "--witness", "w1=w1:7000", "-a", g.urls["n1"]),
		"w1 (witness)")
	t.Setenv(remote.AddrVariable, strings.Join(addrs, ","))
	return g
}

func TestOperateWithAWitness(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	var out strings.Builder
	require.Eventually(t, func() bool {
		out.Reset()
		return run(t.Context(), []string{"members", "--spare", "1"}, &out, &out) == 0
	}, 10*time.Second, 10*time.Millisecond)
	require.Regexp(t, `(?m)^w1 +w1:7000 +witness +\d+ +\d+ +\d+ +- `, out.String())
	require.Contains(t, out.String(), "(at most 4.0 GiB)")
	require.NotContains(t, ctl(t, 0, "members", "--json"), `"priority"`)

	file := filepath.Join(t.TempDir(), "backup")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", file, "-a", g.urls["w1"]), "is a witness")
	ctl(t, 0, "backup", "--stale", file)
	g.apply("n1", "b")
	require.NotContains(t, ctl(t, 0, "snapshot"), "has 0 bytes")
	ctl(t, 0, "restore", file, "--yes")
	require.Equal(t, "a", g.state("n2"))
	require.Contains(t, ctl(t, cli.ExitFailed, "transfer", "w1"), "w1 is a witness")
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "n2"), "needs two full voters")
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "n2", "--yes"), "needs two full voters")
	require.Contains(t, ctl(t, 0, "remove", "n2,w1"), "This would remove n2, w1")
	require.Contains(t, ctl(t, cli.ExitFailed, "add", "--witness", "n2=n2:7000"), "would change between")

	g.start("w2")
	require.Contains(t, ctl(t, cli.ExitFailed, "add", "--witness", "w2=w2:7000"), "in the same change")
	require.Contains(t, ctl(t, 0, "add", "--witness", "--learner", "w2=w2:7000"),
		"w2 (witness, learner)")
	require.Contains(t, ctl(t, 0, "add", "--witness", "w2=w2:7000", "--remove", "w1"),
		"Members: n1 (voter), n2 (voter), w2 (witness)\n")
}

func TestMembersSaysThatAWitnessHasNoState(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	require.Eventually(t, func() bool { return g.nodes["w1"].Status().Applied > 0 },
		10*time.Second, time.Millisecond)
	g.stop("n2")
	g.stop("n1")
	for _, id := range []raft.PeerID{"n1", "n2"} {
		require.NoError(t, os.RemoveAll(g.dir(id)))
		g.start(id)
	}
	var out strings.Builder
	require.Eventually(t, func() bool {
		out.Reset()
		run(t.Context(), []string{"members", "-a", g.urls["w1"] + "," + g.urls["n1"] + "," +
			g.urls["n2"]}, &out, &out)
		return strings.Contains(out.String(), "n1, n2 are empty, and the witness has no state")
	}, 10*time.Second, 10*time.Millisecond, "%s", &out)
	require.Contains(t, out.String(), "raftctl dir recover NEW-DIR WITNESS-DIR --backup FILE")
}

func TestDirectoryOfAWitnessIsRefusedAsASourceOfState(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2", "n3", "n4")
	g.state("n2")
	g.stop("n2")
	g.apply("n1", "b")
	require.Eventually(t, func() bool {
		return g.nodes["w1"].Status().Applied >= g.nodes["n1"].Status().Applied
	}, 10*time.Second, time.Millisecond)
	_, err := g.nodes["w1"].Snapshot(t.Context())
	require.NoError(t, err)
	for id := range g.nodes {
		g.stop(id)
	}
	t.Setenv(remote.AddrVariable, "")
	w1, n2 := g.dir("w1"), g.dir("n2")

	out := ctl(t, 0, "dir", "verify", w1)
	require.Contains(t, out, "it keeps the log, and has no state")
	require.NotContains(t, out, "snapshot")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "export", w1, filepath.Join(t.TempDir(), "backup")),
		"directory of a witness")
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "recover", w1), "a witness has no state")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", w1, n2, g.dir("n3")), "no need")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", w1, n2, "--voter", "n2=n2:7000",
		"--voter", "w1=w1:7000"), "w1 is a witness")

	out = ctl(t, 0, "dir", "recover", w1, n2, "--yes")
	require.Contains(t, out, "The log of the witness w1 is longer")
	require.Contains(t, out, "Members from now on: voters [n2=n2:7000]\n")
	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}
