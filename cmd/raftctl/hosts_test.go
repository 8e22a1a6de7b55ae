package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// threeHosts has the groups ".." and "a" on all Hosts, and "A" on n3 alone. Each applies a text.
func threeHosts(t *testing.T, text string) *hosttest.Cluster {
	c := hosttest.New(t, "n1", "n2", "n3")
	c.Found("..", "n1", "n2", "n3")
	c.Found("a", "n1", "n2", "n3")
	c.Found("A", "n3")
	for _, g := range []raft.GroupID{"..", "a", "A"} {
		c.Apply("n3", g, text+" "+string(g))
	}
	return c
}

// serveHosts serves the handlers of the three Hosts, and names them in the environment.
func serveHosts(t *testing.T, c *hosttest.Cluster) (servers []*httptest.Server) {
	var urls []string
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
		s := httptest.NewServer(admin.HostHandler(c.Hosts[id], everybody))
		t.Cleanup(s.Close)
		servers, urls = append(servers, s), append(urls, s.URL)
	}
	t.Setenv(remote.AddrVariable, strings.Join(urls, ","))
	return servers
}

// ctlUntil repeats a command until it ends with the code, and says the text.
func ctlUntil(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	for end := time.Now().Add(40 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		var out bytes.Buffer
		if run(t.Context(), args, &out, &out) == code && strings.Contains(out.String(), text) {
			return
		}
		require.True(t, time.Now().Before(end), "%s does not say %q:\n%s", args, text, &out)
	}
}

func long(t *testing.T) {
	t.Helper()
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("waits for Hosts in real time: set JRAFT_LONG=1")
	}
}

func TestLongHostsOnline(t *testing.T) {
	long(t)
	c := threeHosts(t, "first")
	servers := serveHosts(t, c)
	ctlUntil(t, 0, "3 groups of cluster shop, 3 ok", "members", "--check")
	ctlUntil(t, cli.ExitFailed, "Group A has no voter to spare", "members", "--spare", "1")
	ctlUntil(t, cli.ExitFailed, "2 groups (.., a): n2: has not answered", "members", "--check",
		"--addr", servers[0].URL+","+servers[2].URL)
	ctlUntil(t, 0, "2 of 3 groups", "groups", "--member", "n1", "--state", "ok")
	require.Contains(t, ctl(t, cli.ExitUsage, "groups", "--state", "fine"), `no state "fine"`)

	ctlUntil(t, 0, "group A, leader n3", "members", "--check", "--group", "A")
	ctlUntil(t, 0, "done", "snapshot", "--group", "A")
	ctlUntil(t, 0, "The leader is n2", "transfer", "n2", "--group", "..")
	for _, command := range []string{"members", "transfer"} {
		require.Contains(t, ctl(t, cli.ExitFailed, command, "-g", "b"), `processes has the group "b"`)
		require.Contains(t, ctl(t, cli.ExitFailed, command, "-g", "a/b"), "correct --group")
		require.Contains(t, ctl(t, cli.ExitUsage, command, "-g", ""), "--group is empty")
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "transfer"), "name one with --group")
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "n1"), "name one with --group")

	// The check fails at once, before any leader has noticed.
	require.NoError(t, c.Member("n1", "..").Stop(t.Context()))
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"), "group ..: n1: the group is stored")
	ctlUntil(t, 0, "n1:unstarted", "groups", "--problems", "--state", "degraded")
	require.NoError(t, c.Hosts["n1"].Remove(t.Context(), ".."))
	ctl(t, cli.ExitFailed, "members", "--check")
	require.Contains(t, ctl(t, 0, "drain", "n3"), "no process can take the replica")

	c.Stop("n2")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", c.Dir("n2"), "--yes"), "n1 runs")
}

func TestLongBackupAndRestoreOfHosts(t *testing.T) {
	long(t)
	t.Chdir(t.TempDir())
	old := threeHosts(t, "old")
	servers := serveHosts(t, old)
	ctlUntil(t, 0, "done", "backup", "all.tar")
	ctlUntil(t, 0, "done", "backup", "one", "--group", "A")
	require.NoError(t, old.Member("n3", "A").Stop(t.Context()))
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", "some.tar"), "answers runs group A")
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "all.tar", "--yes"), "answers runs group A")
	require.NoFileExists(t, "some.tar")
	servers[0].Close()
	ctlUntil(t, 0, "warning: no answer", "backup", "some.tar", "--except", "A")
	old.Stop("n1", "n2", "n3")

	c := threeHosts(t, "new")
	serveHosts(t, c)
	states := func() string { return c.State("n3", "..") + c.State("n3", "A") + c.State("n3", "a") }
	file, err := os.ReadFile("all.tar")
	require.NoError(t, err)
	damaged := bytes.Replace(file, []byte("old a"), []byte("odd a"), 1)
	require.NoError(t, os.WriteFile("damaged.tar", damaged, 0o600))
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "damaged.tar", "--yes"), "group a: ")
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "some.tar", "-g", "A"), `has no group "A"`)
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "one", "--yes"), "--group")
	require.Contains(t, ctl(t, 0, "restore", "all.tar"), "replace the state of 3 groups")
	require.Equal(t, "new ..new Anew a", states())

	ctlUntil(t, 0, "Restored 1 group", "restore", "all.tar", "--group", "a", "--yes")
	require.Equal(t, "new ..new Aold a", states())
	ctlUntil(t, 0, "done", "restore", "one", "--group", "A", "--yes")
	require.Equal(t, "new ..old Aold a", states())
	ctlUntil(t, 0, "Restored 3 groups", "restore", "all.tar", "--yes")
	require.Equal(t, "old ..old Aold a", states())
}

func TestLongBackupOfTooFewHostsIsRefused(t *testing.T) {
	long(t)
	t.Chdir(t.TempDir())
	c := hosttest.New(t, "n1", "n2", "n3")
	c.Found("shared", "n1", "n2", "n3")
	c.Found("own", "n1")
	c.Found("hidden", "n3")
	first := serveHosts(t, c)[0].URL
	ctlUntil(t, cli.ExitFailed, "n2, n3 did not answer or were not named", "backup", "f", "--addr", first)
	require.NoFileExists(t, "f")
	ctlUntil(t, 0, "warning: no answer from n2, n3", "backup", "f", "--addr", first, "--partial")
}

func TestLongBackupPicksNoSideOfASplitGroup(t *testing.T) {
	long(t)
	t.Chdir(t.TempDir())
	c := hosttest.New(t, "n1", "n2", "n3")
	for id, g := range map[raft.PeerID]raft.GroupID{"n1": "twice", "n2": "twice", "n3": "once"} {
		c.Found(g, id)
		c.Apply(id, g, string(id))
	}
	servers := serveHosts(t, c)
	ctlUntil(t, 0, "done", "backup", "n1.tar", "--addr", servers[0].URL)
	ctlUntil(t, 0, "done", "backup", "rest.tar", "--except", "twice")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", "all.tar"), "of the same name")
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "n1.tar", "--yes"), "of the same name")
}

// spoil changes a text in the files that match a pattern.
func spoil(t *testing.T, pattern, text string) {
	names, _ := filepath.Glob(pattern)
	require.NotEmpty(t, names)
	for _, name := range names {
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		data = bytes.ReplaceAll(data, []byte(text), bytes.ToUpper([]byte(text)))
		require.NoError(t, os.WriteFile(name, data, 0o600))
	}
}

func TestDirectoryOfAHost(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		c := threeHosts(t, "first")
		dir := c.Dir("n3")
		_, err := c.Member("n3", "..").Snapshot(t.Context())
		require.NoError(t, err)
		require.Contains(t, ctl(t, cli.ExitFailed, "dir", "status", dir), "stop it first")
		for range 3 { // the log gets a second segment
			c.Apply("n3", "A", strings.Repeat("x", 500<<10))
		}
		_, err = c.Member("n3", "A").Snapshot(t.Context())
		require.NoError(t, err)
		time.Sleep(time.Second)
		c.Stop("n3")

		ctlUntil(t, 0, "n3 of cluster shop, with 3 groups", "dir", "verify", dir)
		require.Contains(t, ctl(t, 0, "dir", "status", dir, "-g", "A"), "n3 of group A")
		records := ctl(t, 0, "dir", "log", dir, "-g", "a")
		require.Contains(t, records, `"first a"`)
		require.NotContains(t, records, `"first A"`)
		for _, command := range []string{"status", "log", "recover"} {
			require.Contains(t, ctl(t, cli.ExitFailed, "dir", command, dir, "-g", "b"), `no group "b"`)
		}
		require.Contains(t, ctl(t, cli.ExitFailed, "dir", "export", dir, "file"), "--group")

		spoil(t, filepath.Join(dir, "log", "*.seg"), "first A")
		ctlUntil(t, cli.ExitDamage, "no group needs these entries", "dir", "verify", dir)
		spoil(t, filepath.Join(dir, "log", "*.seg"), "first a")
		ctlUntil(t, cli.ExitDamage, "DAMAGE    group a: ", "dir", "verify", dir)
		require.Regexp(t, `DAMAGE    group a: [^\n]* is damaged\n`, ctl(t, cli.ExitDamage, "dir", "verify", dir), "without the error's advice")
		ctl(t, 0, "dir", "verify", dir, "-g", "A")

		require.NoError(t, os.RemoveAll(filepath.Join(dir, "log")))
		ctlUntil(t, cli.ExitDamage, "no group of this process starts", "dir", "verify", dir)
		ctl(t, 0, "dir", "export", dir, "file", "-g", "..")
		backup, err := os.ReadFile("file")
		require.NoError(t, err)
		require.Contains(t, string(backup), "first ..")
		require.NoError(t, c.Member("n1", "..").Restore(t.Context(), bytes.NewReader(backup)))
	})
}

func TestRecoverHosts(t *testing.T) {
	slow.Test(t)
	t.Setenv(remote.AddrVariable, "")
	synctest.Test(t, func(t *testing.T) {
		all := []raft.PeerID{"n1", "n2", "n3", "n4", "n5"}
		c := hosttest.New(t, all...)
		c.Found("intact", "n1", "n2", "n3")
		c.Found("..", "n1", "n3", "n4")
		c.Found("first", "n1", "n4", "n5")
		c.Found("wide", all...)
		groups := []raft.GroupID{"intact", "..", "first", "wide"}
		for _, g := range groups {
			c.Apply("n1", g, "a")
		}
		time.Sleep(5 * time.Second)
		c.Stop("n1")
		time.Sleep(5 * time.Second)
		c.Apply("n2", "wide", "b") // n2 has the longer log
		time.Sleep(5 * time.Second)
		c.Stop(all[1:]...)

		ctlUntil(t, 0, "done", "dir", "recover", c.Dir("n1"), "--group", "first", "--yes")
		command := []string{"dir", "recover", c.Dir("n1"), c.Dir("n2")}
		require.Contains(t, ctl(t, cli.ExitFailed, append(command, c.Dir("n3"))...), "no need")
		require.Contains(t, ctl(t, cli.ExitFailed, append(command, c.Dir("n1"))...), "one directory for")
		require.Contains(t, ctl(t, cli.ExitFailed, append(command, "typo")...), "typo is not the directory")
		ctlUntil(t, 0, "Left alone, with a majority: 2 groups (first, intact)", command...)
		ctlUntil(t, 0, "Taken for lost: n3, n4, n5", append(command, "--yes")...)
		require.Contains(t, ctl(t, cli.ExitFailed, command...), "no need")
		audit, err := os.ReadFile(filepath.Join(c.Dir("n2"), "audit.log"))
		require.NoError(t, err)
		require.Contains(t, string(audit), `"stage":"done","cluster":"shop","group":"wide"`)

		c.Start("n1")
		c.Start("n2")
		var states []string
		for _, g := range groups {
			c.Apply("n1", g, "c")
			states = append(states, c.State("n1", g))
		}
		require.Equal(t, []string{"ac", "ac", "ac", "abc"}, states)
	})
}

func TestRecoverRefusesDirectoriesOfTwoBootstraps(t *testing.T) {
	t.Setenv(remote.AddrVariable, "")
	synctest.Test(t, func(t *testing.T) {
		found := func(only raft.GroupID, on raft.PeerID) string {
			c := hosttest.New(t, "n1", "n2", "n3")
			c.Found("both", "n1", "n2", "n3")
			c.Found(only, on, "n3")
			c.Apply(on, "both", "a")
			c.Apply(on, only, "a")
			time.Sleep(5 * time.Second)
			c.Stop("n1", "n2", "n3")
			return c.Dir(on)
		}
		stale, current := found("old", "n1"), found("new", "n2")
		command := []string{"dir", "recover", stale, current, "--yes"}
		out := ctl(t, cli.ExitFailed, command...)
		require.Contains(t, out, "are of two groups with one name")
		require.Contains(t, out, "name only directories that ran together")
		require.NoFileExists(t, filepath.Join(stale, "audit.log"))

		require.Contains(t, ctl(t, cli.ExitFailed, append(command, "--except", "x")...), `no group "x"`)
		require.Contains(t, ctl(t, 0, append(command, "--except", "both")...), "In 2 groups")
		require.FileExists(t, filepath.Join(stale, "audit.log"))
	})
}
