package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// ownStores is a group whose program opens the stores itself. The paths follow that of a member's directory, and are empty for
// a default store.
type ownStores struct {
	*group
	boltLog, logDir, snapshotDir string
	isWrapped                    bool
	open                         map[raft.PeerID][]io.Closer
}

func (g *ownStores) startGroup(t *testing.T, ids ...raft.PeerID) *ownStores {
	t.Setenv(remote.AddrVariable, "")
	t.TempDir() // is removed after the stores are closed
	g.open = map[raft.PeerID][]io.Closer{}
	t.Cleanup(func() {
		for id := range g.open {
			g.stop(id)
		}
	})
	g.group = newGroupWith(t, func(o *node.Options) { g.openStores(t, o) }, ids...)
	return g
}

func (g *ownStores) openStores(t *testing.T, o *node.Options) {
	o.Witness, o.Snapshot.TrailingEntries, o.Snapshot.Keep = o.ID == "w1", -1, 1
	var err error
	if g.boltLog != "" {
		o.Store, err = boltlog.Open(o.Dir+g.boltLog, boltlog.Options{Peer: o.ID, Logger: o.Logger})
	} else if g.logDir != "" {
		o.Store, err = logmanager.OpenDir(o.Dir+g.logDir, logmanager.SegmentOptions{Peer: o.ID})
	}
	require.NoError(t, err)
	if o.Store != nil {
		g.open[o.ID] = append(g.open[o.ID], o.Store)
	}
	if g.isWrapped {
		o.Store = struct{ logmanager.Store }{o.Store}
	}
	if g.snapshotDir != "" {
		o.Snapshots, err = snapshot.OpenDir(o.Dir+g.snapshotDir, snapshot.Options{Group: "default", Peer: o.ID})
		require.NoError(t, err)
		g.open[o.ID] = append(g.open[o.ID], o.Snapshots)
	}
}

func (g *ownStores) stop(ids ...raft.PeerID) {
	for _, id := range ids {
		g.group.stop(id)
		for _, c := range g.open[id] {
			require.NoError(g, c.Close())
		}
		delete(g.open, id)
	}
}

// stopAfterWrites stops a group of three, whose member n1 has "a" in a snapshot, and "b" only in its log.
func (g *ownStores) stopAfterWrites(t *testing.T) *ownStores {
	g.startGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	_, err := g.nodes["n1"].Snapshot(t.Context())
	require.NoError(t, err)
	g.apply("n1", "b")
	g.stop("n1", "n2", "n3")
	return g
}

// forget removes the record of n1's stores, which earlier releases don't write.
func (g *ownStores) forget() {
	require.NoError(g, os.Remove(filepath.Join(g.dir("n1"), "raft-stores")))
}

func (g *ownStores) requireSurvivorHas(state string) {
	g.start("n1")
	g.apply("n1", "c")
	require.Equal(g, state+"c", g.state("n1"))
}

func TestBoltLogInsideTheDirectory(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"recorded", "of an earlier release"} {
		t.Run(name, func(t *testing.T) {
			g := (&ownStores{boltLog: "/log.db"}).stopAfterWrites(t)
			if name != "recorded" {
				g.forget()
			}
			dir, before := g.dir("n1"), files(t, g.dir("n1"))

			require.Contains(t, ctl(t, 0, "dir", "status", dir), "the log is in "+filepath.Join(dir, "log.db"))
			require.Contains(t, ctl(t, 0, "dir", "verify", dir), "none found")
			require.Contains(t, ctl(t, 0, "dir", "log", dir), `command, 1 bytes: "b"`)
			require.Contains(t, ctl(t, 0, "dir", "export", dir, filepath.Join(t.TempDir(), "backup")), "lacks 1 command")
			require.Contains(t, ctl(t, 0, "dir", "recover", dir), "Nothing was changed")
			require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", dir, g.dir("n2")), "no need to recover")
			require.Equal(t, before, files(t, dir))

			original, err := os.ReadFile(filepath.Join(dir, "log.db"))
			require.NoError(t, err)
			ctl(t, 0, "dir", "recover", dir, "--yes")
			copies, _ := filepath.Glob(filepath.Join(dir, "recover-*", "log.db"))
			require.Len(t, copies, 1)
			copied, err := os.ReadFile(copies[0])
			require.NoError(t, err)
			require.Equal(t, original, copied)
			ctl(t, 0, "dir", "verify", dir)

			g.requireSurvivorHas("ab")
			require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", dir, "--yes"), "stop it first")
		})
	}
}

func TestToolsRefuseTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	own, other := (&ownStores{boltLog: "/log.db"}).stopAfterWrites(t), (&ownStores{boltLog: "/log.db"}).stopAfterWrites(t)
	snapshots := filepath.Join(own.dir("n1"), "snapshot")
	require.NoError(t, os.Rename(snapshots, snapshots+".own"))
	require.NoError(t, os.Rename(filepath.Join(other.dir("n1"), "snapshot"), snapshots))

	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", own.dir("n1")), "is from another group")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", own.dir("n1"), "--yes"), "is from another group")

	require.NoError(t, os.RemoveAll(snapshots))
	require.NoError(t, os.Rename(snapshots+".own", snapshots))
	ctl(t, 0, "dir", "recover", own.dir("n1"), "--yes")
	own.requireSurvivorHas("ab")
}

func TestDamagedBoltLog(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "/log.db"}).stopAfterWrites(t)
	require.NoError(t, os.Truncate(g.dir("n1")+"/log.db", 9000))

	out := ctl(t, cli.ExitDamage, "dir", "verify", g.dir("n1"))

	require.Contains(t, out, "raftctl dir export gets the state")
	require.NotContains(t, out, "a snapshot covers these entries")
	require.Contains(t, ctl(t, 0, "dir", "recover", g.dir("n1"), g.dir("n2")), "is that of n2")
}

func TestStoresOutsideTheDirectory(t *testing.T) {
	slow.Test(t)
	for flag, g := range map[string]*ownStores{
		"--bolt-log": {boltLog: "-outside"}, "--log-dir": {logDir: "-outside"},
		"--snapshot-dir": {boltLog: "/log.db", snapshotDir: "-outside"},
	} {
		t.Run(flag, func(t *testing.T) {
			g.stopAfterWrites(t)
			dir, before := g.dir("n1"), files(t, g.top)

			for _, command := range [][]string{{"verify", dir}, {"recover", dir, "--yes"}} {
				out := ctl(t, cli.ExitFailed, append([]string{"dir"}, command...)...)
				require.Contains(t, out, flag+" "+dir+"-outside")
				require.NotContains(t, out, "DAMAGE")
			}
			require.Contains(t, ctl(t, cli.ExitFailed, "dir", "verify", dir, flag, dir+"-slip"), "correct --bolt-log")
			require.Contains(t, ctl(t, cli.ExitUsage, "dir", "recover", dir, g.dir("n2"), flag, dir+"-outside"), "DIR=PATH")
			require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", dir, g.dir("n2"), flag, dir+"="+dir+"-outside",
				flag, g.dir("n2")+"/="+g.dir("n2")+"-outside"), "no need to recover")
			require.Equal(t, before, files(t, g.top))

			g.forget()
			for _, command := range []string{"verify", "recover"} {
				out := ctl(t, cli.ExitDamage, "dir", command, dir)
				require.Contains(t, out, flag)
				require.Contains(t, out, "Node.ResetPeers")
			}

			ctl(t, 0, "dir", "export", dir, filepath.Join(t.TempDir(), "backup"), flag, dir+"-outside")
			ctl(t, 0, "dir", "recover", dir, flag, dir+"-outside", "--yes")
			g.requireSurvivorHas("ab")
		})
	}
}

func TestStoreOfTheProgram(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "-outside", isWrapped: true}).stopAfterWrites(t)

	for _, command := range []string{"status", "log", "recover"} {
		out := ctl(t, cli.ExitFailed, "dir", command, g.dir("n1"))
		require.Regexp(t, `(?s)Options.Store.*Node.ResetPeers.*node.Import`, out)
	}
	require.Contains(t, ctl(t, 0, "dir", "export", g.dir("n1"), filepath.Join(t.TempDir(), "backup")), "can't be counted")

	ctl(t, 0, "dir", "recover", g.dir("n1"), "--bolt-log", g.dir("n1")+"-outside", "--yes")
	g.requireSurvivorHas("ab")
}

func TestWrappedDefaultLogNeedsNoFlag(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{logDir: "/log", isWrapped: true}).stopAfterWrites(t)

	ctl(t, 0, "dir", "recover", g.dir("n1"), "--yes")

	g.requireSurvivorHas("ab")
}

func TestOperatorChoosesOneOfTwoLogs(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{}).startGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n1")
	g.boltLog = "/log.db"
	g.start("n1")
	g.apply("n1", "b")
	dir := g.dir("n1")
	require.Eventually(t, func() bool {
		record, _ := os.ReadFile(filepath.Join(dir, "raft-stores"))
		return strings.Contains(string(record), "log.db") && !strings.Contains(string(record), `"new"`)
	}, launch.Patience, 10*time.Millisecond, "the new log supersedes the old one")
	g.stop("n1", "n2", "n3")

	out := ctl(t, cli.ExitFailed, "dir", "recover", dir, "--yes")

	require.Contains(t, out, "log.db, which it used at its last recorded start")
	require.Contains(t, out, "--bolt-log "+filepath.Join(dir, "log.db")+" or --log-dir "+filepath.Join(dir, "log"))
	g.forget()
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", dir, "--yes"), "has several logs")
	ctl(t, 0, "dir", "recover", dir, "--bolt-log", filepath.Join(dir, "log.db"), "--yes")
	g.requireSurvivorHas("ab")
}

func TestMistakenStartHidesNoLog(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "-outside"}).startGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n1", "n2", "n3")
	g.boltLog = ""
	g.start("n1")
	g.stop("n1")

	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "verify", g.dir("n1")), "--bolt-log "+g.dir("n1")+"-outside")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n1"), "--bolt-log", g.dir("n2")+"-outside", "--yes"),
		"is the log of n2")
}

// A copy of the directory would have the same link, and must not change the original's log.
func TestLinkOutOfTheDirectoryNeedsAFlag(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "/log.db"}).stopAfterWrites(t)
	link, target := filepath.Join(g.dir("n1"), "log.db"), g.dir("n1")+"-outside"
	require.NoError(t, os.Rename(link, target))
	if err := os.Symlink(target, link); err != nil {
		t.Skip("this system allows no symbolic link: ", err)
	}

	require.Regexp(t, `--bolt-log \S+n1-outside`, ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n1"), "--yes"))

	ctl(t, 0, "dir", "recover", g.dir("n1"), "--bolt-log", link, "--yes")
	g.requireSurvivorHas("ab")
}

func TestImportIntoOwnStores(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "/log.db", snapshotDir: "-snapshots"}).stopAfterWrites(t)
	dir, backup := g.dir("n1"), filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "dir", "export", dir, backup, "--snapshot-dir", dir+"-snapshots")
	command := []string{"dir", "import", dir, backup, "--id", "n1", "--voter", "n1=n1:7000"}
	withStores := append(command, "--bolt-log", dir+"/log.db", "--snapshot-dir", dir+"-snapshots")

	require.Contains(t, ctl(t, cli.ExitFailed, command...), "name the stores that the program will use")
	require.Contains(t, ctl(t, cli.ExitFailed, withStores...), "is not empty")
	ctl(t, 0, "dir", "verify", dir, "--snapshot-dir", dir+"-snapshots")

	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.RemoveAll(dir+"-snapshots"))
	whole, err := os.ReadFile(backup)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(backup, whole[:len(whole)-1], 0o600))
	ctl(t, cli.ExitFailed, withStores...)
	require.NoFileExists(t, dir+"/log.db")
	require.NoDirExists(t, dir+"-snapshots")

	require.NoError(t, os.WriteFile(backup, whole, 0o600))
	ctl(t, 0, withStores...)
	g.requireSurvivorHas("a")
}

func TestRecoveryWithAWitnessOnBoltLogs(t *testing.T) {
	slow.Test(t)
	g := (&ownStores{boltLog: "/log.db"}).startGroup(t, "n1")
	g.apply("n1", "a")
	g.start("n2")
	g.start("w1")
	witness := peerOf("w1")
	witness.Priority = raft.Witness
	_, err := g.nodes["n1"].ChangePeers(t.Context(), node.Add(peerOf("n2"), witness))
	require.NoError(t, err)
	g.state("n2")
	g.stop("n2")
	backup := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", backup, "-a", g.urls["n1"])
	g.apply("n1", "b")
	g.stop("w1", "n1")
	require.NoError(t, os.RemoveAll(g.dir("n1")))

	ctl(t, 0, "dir", "recover", g.dir("n3"), g.dir("w1"), "--backup", backup, "--voter", "n3=n3:7000", "--yes",
		"--bolt-log", g.dir("n3")+"="+g.dir("n3")+"/log.db")

	g.start("n3")
	require.Equal(t, "ab", g.state("n3"))
}
