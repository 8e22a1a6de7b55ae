package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// files returns the content of all files below a directory, but for locks.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(p string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == "LOCK" {
			return err
		}
		b, err := os.ReadFile(p)
		all[p] = string(b)
		return err
	}))
	return all
}

// flip changes a bit of the text in the only file that the pattern matches.
func flip(t *testing.T, pattern, text string) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.Len(t, names, 1)
	b, err := os.ReadFile(names[0])
	require.NoError(t, err)
	at := strings.Index(string(b), text)
	require.Positive(t, at+1)
	b[at] ^= 1
	require.NoError(t, os.WriteFile(names[0], b, 0o600))
}

func TestInspectADataDirectory(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	dir := g.dir("n1")
	g.apply("n1", "first", "second")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "status", dir), "stop it first")
	_, err := g.nodes["n1"].Snapshot(t.Context())
	require.NoError(t, err)
	g.apply("n1", "third")
	g.stop("n1")

	before := files(t, dir)
	out := ctl(t, 0, "dir", "status", dir)
	require.Contains(t, out, "n1 of group default")
	require.Contains(t, out, "voters [n1=n1:7000]")
	require.Regexp(t, `snapshot +up to \d+/\d+`, out)
	require.Contains(t, ctl(t, 0, "dir", "verify", dir), "none found")
	log := ctl(t, 0, "dir", "log", dir)
	for _, want := range []string{"the log of group default begins", `command, 5 bytes: "first"`,
		"members: voters [n1=n1:7000]", "voted for n1",
		"the member was stopped in order"} {
		require.Contains(t, log, want)
	}
	d := ctlJSON(t, 0, "dir", "status", dir).([]any)[0].(map[string]any)
	require.Equal(t, "n1", d["id"])
	require.Equal(t, before, files(t, dir), "nothing was changed")

	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "status", t.TempDir()), "Options.Dir of a member")
}

func TestDamageIsExplained(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	dir, backup := g.dir("n1"), filepath.Join(t.TempDir(), "backup")
	g.apply("n1", "first")
	_, err := g.nodes["n1"].Snapshot(t.Context())
	require.NoError(t, err)
	g.apply("n1", "second", "third")
	g.stop("n1")

	require.Contains(t, ctl(t, 0, "dir", "export", dir, backup+"1"), "lacks 2 commands")

	flip(t, filepath.Join(dir, "log", "*.seg"), "second")
	before := files(t, dir)
	out := ctl(t, cli.ExitDamage, "dir", "verify", dir)
	require.Regexp(t, `log-00000001.seg at offset \d+: batch \d+ is damaged`, out)
	require.Contains(t, out, "costs: this member does not start")
	log := ctl(t, cli.ExitDamage, "dir", "log", dir)
	require.Contains(t, log, `"first"`, "what comes before the damage is shown")
	ctl(t, cli.ExitDamage, "dir", "recover", dir)

	require.Contains(t, ctl(t, 0, "dir", "export", dir, backup), "can't be counted")
	require.Equal(t, before, files(t, dir), "nothing was changed")
	require.Contains(t, ctl(t, 0, "dir", "import", g.dir("n7"), backup, "--id", "n7",
		"--voter", "n7=n7:7000"), "done")
	g.start("n7")
	require.Equal(t, "first", g.state("n7"))

	flip(t, filepath.Join(dir, "snapshot", "snap-*", "state"), "first")
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", dir), "wrong checksum")
	ctl(t, cli.ExitDamage, "dir", "export", dir, backup+"2")

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "log")))
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "status", dir), "unknown of group default")
}

// A backup knows its cluster. While the old group runs, another one can be made of the backup at
// other addresses: neither notices the other, even if the members have the same ids.
func TestTryABackup(t *testing.T) {
	slow.Test(t)
	inBank := func(o *node.Options) { o.Cluster, o.Group = "bank", "accounts" }
	old := newGroupWith(t, inBank, "n1", "n2")
	old.apply("n1", "a")
	file := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", file, "-a", old.urls["n1"])

	addr := func(id raft.PeerID) string { return "trial-" + string(id) + ":7000" }
	trial := newGroupWith(t, func(o *node.Options) {
		inBank(o)
		o.Transport = old.network.Transport(addr(o.ID))
	})
	importAs := func(code int, id raft.PeerID, more ...string) string {
		return ctl(t, code, append([]string{"dir", "import", trial.dir(id), file, "--id", string(id),
			"--voter", "n1=" + addr("n1"), "--voter", "n2=" + addr("n2")}, more...)...)
	}
	staging := newGroupWith(t, func(o *node.Options) { o.Cluster, o.Group = "staging", "accounts" })
	require.Contains(t, ctl(t, 0, "dir", "import", staging.dir("s1"), file, "--id", "s1",
		"--voter", "s1=s1:7000", "--cluster", "staging"), `renamed to cluster "staging"`)
	staging.start("s1")
	require.Equal(t, "a", staging.state("s1"))
	for _, id := range []raft.PeerID{"n1", "n2"} {
		importAs(0, id)
		trial.start(id)
	}
	trial.apply("n1", "trial")
	old.apply("n2", "b")
	require.Equal(t, "atrial", trial.state("n2"))
	require.Equal(t, "ab", old.state("n1"))
}

// A machine that loses power may leave the last write incomplete. That is no damage.
func TestIncompleteLastWrite(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	g.apply("n1", "first", "second")
	dir := filepath.Join(t.TempDir(), "n1")
	// The running member may rename a file while its directory is copied.
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.CopyFS(dir, os.DirFS(g.dir("n1"))))
	}, time.Minute, time.Millisecond)
	flip(t, filepath.Join(dir, "log", "*.seg"), "second")
	out := ctl(t, 0, "dir", "verify", dir)
	require.Contains(t, out, "normal after a power loss")
	require.Contains(t, out, "none found")
}

// A member starts in spite of damage to what its snapshot covers, and it can be recovered.
func TestDamageCoveredByASnapshot(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "first")
	g.apply("n1", slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 11)...) // a second file begins
	_, err := g.nodes["n1"].Snapshot(t.Context())
	require.NoError(t, err)
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		g.stop(id)
	}
	require.Regexp(t, `a file begins: the last entry of group default is \d+/\d+, term \d+`,
		ctl(t, 0, "dir", "log", g.dir("n1")))
	flip(t, filepath.Join(g.dir("n1"), "log", "log-00000001.seg"), "JRAFTLOG")
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", g.dir("n1")), "costs: nothing: a snapshot")
	ctl(t, 0, "dir", "recover", g.dir("n1"), "--yes")
	g.start("n1")
	require.Len(t, g.state("n1"), len("first")+11*(100<<10))
}

func TestVerifyFindsDamageInTheArchive(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		name   string
		isHost bool
		flags  []string
	}{{"member", false, nil}, {"host", true, nil}, {"group of a host", true, []string{"--group", "default"}}} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			archived := writeArchive(t, dir, c.isHost)
			verify := append([]string{"dir", "verify", dir}, c.flags...)
			require.Contains(t, ctl(t, 0, verify...), "none found")

			flip(t, archived, "first")
			before := files(t, dir)
			out := ctl(t, cli.ExitDamage, verify...)
			require.Regexp(t, filepath.Base(archived)+` at offset \d+: batch \d+ is damaged\n`, out)
			require.Contains(t, out, "costs: no current data")
			require.NotContains(t, out, "empty")
			require.Equal(t, before, files(t, dir), "nothing was changed")
		})
	}
}

// writeArchive fills a data directory, and returns its archived segment, which has the command "first".
func writeArchive(t *testing.T, dir string, isHost bool) (path string) {
	o := node.Options{Group: "default", StateMachine: &text{}, Peers: []raft.Peer{peerOf("n1")}, Bootstrap: node.BootstrapIfEmpty}
	network, logger := transport.NewNetwork(1).Transport(peerOf("n1").Addr), logtest.Logger(t)
	var n *node.Node
	var stop func(context.Context) error
	if isHost {
		h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: dir, Transport: network, Logger: logger})
		require.NoError(t, err)
		n, err = h.Start(o)
		require.NoError(t, err)
		stop = h.Stop
	} else {
		o.ID, o.Dir, o.Transport, o.Logger = "n1", dir, network, logger
		var err error
		n, err = node.Start(o)
		require.NoError(t, err)
		stop = n.Stop
	}
	// The log's first file has 1 MiB.
	for _, command := range []string{"first", strings.Repeat("x", 600<<10), strings.Repeat("y", 600<<10)} {
		_, err := n.Apply(t.Context(), []byte(command))
		require.NoError(t, err)
	}
	_, err := n.Snapshot(t.Context())
	require.NoError(t, err)
	require.NoError(t, stop(t.Context()))
	path = filepath.Join(dir, "log", "archive-00000001-1048576-0-0")
	require.NoError(t, os.Rename(filepath.Join(dir, "log", "log-00000001.seg"), path))
	return path
}

func TestRecoverALostQuorum(t *testing.T) {
	slow.Test(t)
	all := []raft.PeerID{"n1", "n2", "n3", "n4", "n5"}
	g := newGroup(t, all...)
	g.apply("n1", "a")
	g.stop("n1")
	g.apply("n2", "b")
	for _, id := range all[1:] {
		g.stop(id)
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n1"), g.dir("n2"), g.dir("n3")),
		"there is no need to recover: n1, n2, n3 are a majority")

	// n3, n4 and n5 are lost.
	before := files(t, g.top)
	out := ctl(t, 0, "dir", "recover", g.dir("n1"), g.dir("n2"))
	require.Contains(t, out, "The longest log (*) is that of n2")
	require.Contains(t, out, "No longer members: n3, n4, n5")
	require.Contains(t, out, "Nothing was changed")
	require.Equal(t, before, files(t, g.top))

	require.Contains(t, ctl(t, 0, "dir", "recover", g.dir("n1"), g.dir("n2"), "--yes"),
		"1. Start n2 with "+g.dir("n2"))
	g.start("n1")
	g.start("n2")
	require.Equal(t, "ab", g.state("n1"))
	g.start("n6")
	require.Contains(t, ctl(t, 0, "add", "n6=n6:7000", "-a", g.urls["n1"]), "n6 (voter)")
}

// Of three members, one with its data is left: it continues alone.
func TestRecoverOneOfThree(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		g.stop(id)
	}
	flip(t, filepath.Join(g.dir("n1"), "log", "*.seg"), "JRAFTLOG")
	flip(t, filepath.Join(g.dir("n3"), "log", "*.seg"), "JRAFTLOG")
	dirs := []string{"dir", "recover", g.dir("n1"), g.dir("n2"), g.dir("n3")}
	r := ctlJSON(t, 0, append(dirs, "--yes")...).(map[string]any)
	require.Equal(t, "n2", r["survivor"])
	require.Equal(t, "voters [n2=n2:7000]", r["members"])
	g.start("n2")
	require.Equal(t, "a", g.state("n2"))
}
