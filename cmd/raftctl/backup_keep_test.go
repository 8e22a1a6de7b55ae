package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/backup"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
)

// keepOne runs backup --keep, and returns the new file.
func keepOne(t *testing.T, dir string, args ...string) string {
	t.Helper()
	return ctlJSON(t, 0, append([]string{"backup", dir}, args...)...).(map[string]any)["file"].(string)
}

// backdate renames a backup as if it had been taken in another year.
func backdate(t *testing.T, file, year string) string {
	older := filepath.Join(filepath.Dir(file), year+filepath.Base(file)[len(year):])
	require.NoError(t, os.Rename(file, older))
	return older
}

func filesLike(t *testing.T, dir, pattern string) []string {
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	return files
}

func TestKeptBackupsOutlastTheLossOfAllDisks(t *testing.T) {
	g, dir := newGroupWith(t, withoutElections, "n1"), filepath.Join(t.TempDir(), "new", "backups")
	g.apply("n1", "precious")
	var files []string
	for _, year := range []string{"1991", "1992", "1993"} {
		files = append(files, backdate(t, keepOne(t, dir, "--keep=2", "-a", g.urls["n1"]), year))
	}
	byHand := filepath.Join(dir, "before-upgrade.backup")
	ctl(t, 0, "backup", byHand, "-a", g.urls["n1"])

	empty := newGroupWith(t, withoutElections, "n1")
	empty.state("n1")
	t.Setenv(remote.AddrVariable, empty.urls["n1"])
	for _, year := range []string{"1994", "1995", "1996"} {
		files = append(files, backdate(t, keepOne(t, dir, "--keep=2"), year))
	}
	require.Equal(t, []string{files[1], files[2], files[4], files[5], byHand}, filesLike(t, dir, "*backup*"))

	list := ctl(t, cli.ExitFailed, "restore", dir, "--yes")
	require.Contains(t, list, filepath.Base(files[2]))
	require.Contains(t, list, "its newest backups may be empty")
	ctl(t, 0, "restore", files[2], "--yes")
	require.Equal(t, "precious", empty.state("n1"))
}

func TestFailedBackupReplacesNoGoodOne(t *testing.T) {
	g, dir := newGroupWith(t, withoutElections, "n1"), t.TempDir()
	g.apply("n1", "precious")
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	good := backdate(t, keepOne(t, dir, "--keep=1"), "1991")
	data, err := os.ReadFile(good)
	require.NoError(t, err)

	lock, err := vfs.OS().Lock(filepath.Join(dir, backup.LockName), "another run")
	require.NoError(t, err)
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", dir, "--keep=1"), "no other backup runs")
	require.NoError(t, lock.Close())

	require.NoError(t, os.WriteFile(filepath.Join(dir, backup.PendingName), []byte("left by a killed run"), 0o600))
	truncating := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(data[:len(data)-1])
	}))
	defer truncating.Close()
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", dir, "--keep=1", "-a", truncating.URL), "truncated")

	for _, flag := range []string{"--keep=0", "--stale", "--partial", "--diverged", "--except=a"} {
		ctl(t, cli.ExitUsage, "backup", dir, "--keep=1", flag)
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", dir), "or add --keep")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", t.TempDir()), "name a new file in that directory")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", filepath.Join(dir, "missing", "b")), "missing does not exist")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", "~/b.backup"), "no shell has expanded the ~")
	ctl(t, cli.ExitUsage, "backup", "-", "--keep=1")
	ctl(t, cli.ExitUsage, "backup", dir, "--verify-with=queue")
	require.Equal(t, []string{good}, filesLike(t, dir, "*backup*"))
}

func TestBackupIsGoodOnlyIfTheProgramAcceptsIt(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the verifying program is a shell script, and Windows has no sh")
	}
	script := func(text string) string {
		file := filepath.Join(t.TempDir(), "queue")
		require.NoError(t, os.WriteFile(file, []byte("#!/bin/sh\n"+text), 0o700))
		return "--verify-with=" + file
	}
	accepts, rejects := script(`test "$1 $2" = "inspect verify" && test -s "$3"`), script("echo unknown field; exit 1")
	g, dir := newGroupWith(t, withoutElections, "n1"), t.TempDir()
	g.apply("n1", "a")
	t.Setenv(remote.AddrVariable, g.urls["n1"])

	require.Contains(t, ctl(t, cli.ExitDamage, "backup", dir, "--keep=1", rejects), "unknown field")
	require.Len(t, filesLike(t, dir, "*.unverified"), 1)
	require.Zero(t, g.nodes["n1"].Metrics().LastBackup)

	good := backdate(t, keepOne(t, dir, "--keep=1", accepts), "1991")
	require.Empty(t, filesLike(t, dir, "*.unverified"))
	ctl(t, cli.ExitDamage, "backup", dir, "--keep=1", rejects)
	require.Equal(t, []string{good}, filesLike(t, dir, "*.backup"))
}

func TestEveryMemberRemembersTheLastBackupAcrossRestarts(t *testing.T) {
	g := newGroupWith(t, withoutElections, "n1")
	g.start("n2")
	t.Setenv(remote.AddrVariable, g.urls["n1"]+","+g.urls["n2"])
	g.apply("n1", "a")
	ctl(t, 0, "add", "--learner", "n2=n2:7000")

	began := time.Now().Truncate(time.Second)
	keepOne(t, t.TempDir(), "--keep=1")
	g.stop("n2")
	g.start("n2")
	for _, n := range g.nodes {
		require.WithinRange(t, n.Metrics().LastBackup, began, time.Now())
	}
}

func TestKeptBackupsOfACluster(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	var good string
	var want map[string]string
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3", "n4")
		want = s.fill("a", "b")
		keepOne(t, dir, "--keep=1")
		time.Sleep(time.Second)
		began := time.Now().Truncate(time.Second)
		good = keepOne(t, dir, "--keep=1")
		ended := time.Now()

		// Neither the backup of one group nor an incomplete backup counts for the cluster.
		time.Sleep(2 * time.Second)
		keepOne(t, t.TempDir(), "--keep=1", "--group=a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := breakNote.Do(ctx, s.up["n1"].Group("b"), "panic")
		require.Error(t, err)
		for range 2 {
			time.Sleep(time.Second)
			require.Contains(t, ctl(t, cli.ExitDamage, "backup", dir, "--keep=1", "--timeout=1m"), "lacks group b")
		}
		require.Equal(t, []string{good}, filesLike(t, dir, "*.backup"))
		require.Len(t, filesLike(t, dir, "*.incomplete"), 1)

		// In the chart's job, the copy runs between these two commands, with this pattern.
		t.Setenv(backup.DeferVariable, filepath.Join(t.TempDir(), "failure"))
		time.Sleep(time.Second)
		require.Contains(t, ctl(t, 0, "backup", dir, "--keep=1", "--timeout=1m"), "lacks group b")
		require.Len(t, filesLike(t, dir, "*.backup*"), 2)
		require.Contains(t, ctl(t, cli.ExitDamage, "--version"), "lacks group b")
		ctl(t, 0, "--version")

		s.stops["n4"]()
		s.start("n4")
		for _, process := range s.up {
			require.WithinRange(t, process.Host().Metrics().LastBackup, began, ended)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		s.fill()

		// A report that does not arrive must not fail the backup.
		s.before.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			isReport := strings.HasSuffix(r.URL.Path, "/backup/done")
			if isReport {
				_, _ = io.Copy(io.Discard, r.Body)
				http.NotFound(w, r)
			}
			return isReport
		}))
		require.Contains(t, ctl(t, 0, "backup", dir, "--keep=1"), "warning: the backup is good")
		ctl(t, 0, "restore", good, "--hold=false", "--yes")
		require.Equal(t, want, s.notes())
	})
}
