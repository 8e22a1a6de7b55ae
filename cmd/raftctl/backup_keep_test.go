package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
)

// checkRotation plays a seeded series of backups with flaws, new groups and a clock that jumps back. It returns an
// error if the rule deletes a backup that must stay, or lets the directory grow.
func checkRotation(seed uint64, rule func([]keptBackup, keptBackup, int) []keptBackup) error {
	random := rand.New(rand.NewPCG(seed, 0))
	keep, now := 1+random.IntN(4), time.Unix(1e9, 0)
	var dir []keptBackup
	good := map[string]int{}
	for range 60 {
		now = now.Add(time.Duration(random.IntN(10)-3)*time.Hour + time.Second)
		added := newKeptBackup(now, random.Uint64N(3))
		added.flaw = []string{"", "", incompleteSuffix, unverifiedSuffix}[random.IntN(4)]
		if added.flaw == "" {
			good[added.life]++
		}
		dir = append(dir, added)
		slices.SortFunc(dir, func(a, b keptBackup) int { return strings.Compare(a.name(), b.name()) })
		old := rule(dir, added, keep)
		dir = slices.DeleteFunc(dir, func(k keptBackup) bool { return slices.Contains(old, k) })

		if !slices.Contains(dir, added) {
			return fmt.Errorf("the new backup %s was deleted", added.name())
		}
		count := map[string]int{}
		for _, k := range dir {
			count[k.life+k.flaw]++
		}
		for life, n := range good {
			if count[life] != min(n, keep) || count[life+incompleteSuffix] > 1 || count[life+unverifiedSuffix] > 1 {
				return fmt.Errorf("after %s, with --keep %d, the directory has %v", added.name(), keep, dir)
			}
		}
	}
	return nil
}

func TestRotationKeepsTheGoodBackupsOfEveryLife(t *testing.T) {
	keepsNewestFiles := func(all []keptBackup, added keptBackup, keep int) []keptBackup {
		others := slices.DeleteFunc(slices.Clone(all), func(k keptBackup) bool { return k == added })
		return others[:max(len(all)-keep, 0)]
	}
	for seed := range uint64(100) {
		require.NoError(t, checkRotation(seed, superseded), "seed %d", seed)
		require.Error(t, checkRotation(seed, keepsNewestFiles), "seed %d misses the planted defect", seed)
	}
}

func TestRotationRecoversFromWrongClock(t *testing.T) {
	for _, wrongYear := range []int{1970, 2099} {
		dir := t.TempDir()
		var taken, kept []keptBackup
		for hour, year := range []int{2027, 2027, wrongYear, wrongYear, 2027, 2027, 2027} {
			added := newKeptBackup(time.Date(year, 1, 1, hour, 0, 0, 0, time.UTC), 1)
			taken = append(taken, added)
			err := os.WriteFile(filepath.Join(dir, added.name()), nil, 0o600)
			require.NoError(t, err)
			kept, err = rotate(dir, added, 3)
			require.NoError(t, err)
		}
		require.Equal(t, taken[len(taken)-3:], kept, wrongYear)
	}
}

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
	t.Setenv(addrVariable, empty.urls["n1"])
	for _, year := range []string{"1994", "1995", "1996"} {
		files = append(files, backdate(t, keepOne(t, dir, "--keep=2"), year))
	}
	require.Equal(t, []string{files[1], files[2], files[4], files[5], byHand}, filesLike(t, dir, "*backup*"))

	list := ctl(t, exitFailed, "restore", dir, "--yes")
	require.Contains(t, list, filepath.Base(files[2]))
	require.Contains(t, list, "its newest backups may be empty")
	ctl(t, 0, "restore", files[2], "--yes")
	require.Equal(t, "precious", empty.state("n1"))
}

func TestFailedBackupReplacesNoGoodOne(t *testing.T) {
	g, dir := newGroupWith(t, withoutElections, "n1"), t.TempDir()
	g.apply("n1", "precious")
	t.Setenv(addrVariable, g.urls["n1"])
	good := backdate(t, keepOne(t, dir, "--keep=1"), "1991")
	data, err := os.ReadFile(good)
	require.NoError(t, err)

	lock, err := vfs.OS().Lock(filepath.Join(dir, lockName), "another run")
	require.NoError(t, err)
	require.Contains(t, ctl(t, exitFailed, "backup", dir, "--keep=1"), "no other backup runs")
	require.NoError(t, lock.Close())

	require.NoError(t, os.WriteFile(filepath.Join(dir, pendingName), []byte("left by a killed run"), 0o600))
	truncating := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(data[:len(data)-1])
	}))
	defer truncating.Close()
	require.Contains(t, ctl(t, exitFailed, "backup", dir, "--keep=1", "-a", truncating.URL), "truncated")

	for _, flag := range []string{"--keep=0", "--stale", "--partial", "--diverged", "--except=a"} {
		ctl(t, exitUsage, "backup", dir, "--keep=1", flag)
	}
	require.Contains(t, ctl(t, exitFailed, "backup", dir), "is a directory of backups")
	ctl(t, exitUsage, "backup", "-", "--keep=1")
	ctl(t, exitUsage, "backup", dir, "--verify-with=queue")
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
	t.Setenv(addrVariable, g.urls["n1"])

	require.Contains(t, ctl(t, exitDamage, "backup", dir, "--keep=1", rejects), "unknown field")
	require.Len(t, filesLike(t, dir, "*.unverified"), 1)
	require.Zero(t, g.nodes["n1"].Metrics().LastBackup)

	good := backdate(t, keepOne(t, dir, "--keep=1", accepts), "1991")
	require.Empty(t, filesLike(t, dir, "*.unverified"))
	ctl(t, exitDamage, "backup", dir, "--keep=1", rejects)
	require.Equal(t, []string{good}, filesLike(t, dir, "*.backup"))
}

func TestEveryMemberRemembersTheLastBackupAcrossRestarts(t *testing.T) {
	g := newGroupWith(t, withoutElections, "n1")
	g.start("n2")
	t.Setenv(addrVariable, g.urls["n1"]+","+g.urls["n2"])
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
	bubble.Test(t, func(t *testing.T) {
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
			require.Contains(t, ctl(t, exitDamage, "backup", dir, "--keep=1", "--timeout=1m"), "lacks group b")
		}
		require.Equal(t, []string{good}, filesLike(t, dir, "*.backup"))
		require.Len(t, filesLike(t, dir, "*.incomplete"), 1)

		// In the chart's job, the copy runs between these two commands, with this pattern.
		t.Setenv(deferVariable, filepath.Join(t.TempDir(), "failure"))
		time.Sleep(time.Second)
		require.Contains(t, ctl(t, 0, "backup", dir, "--keep=1", "--timeout=1m"), "lacks group b")
		require.Len(t, filesLike(t, dir, "*.backup*"), 2)
		require.Contains(t, ctl(t, exitDamage, "--version"), "lacks group b")
		ctl(t, 0, "--version")

		s.stops["n4"]()
		s.start("n4")
		for _, process := range s.up {
			require.WithinRange(t, process.Host().Metrics().LastBackup, began, ended)
		}
	})
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		s.fill()

		// Release 7 has no route for the report, which must not fail the backup.
		s.before.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			isReport := strings.HasSuffix(r.URL.Path, "/backup/done")
			if isReport {
				_, _ = io.Copy(io.Discard, r.Body)
				http.NotFound(w, r)
			}
			return isReport
		}))
		require.Contains(t, ctl(t, 0, "backup", dir, "--keep=1"), "warning: the backup is good")
		ctl(t, 0, "restore", good, "--yes")
		require.Equal(t, want, s.notes())
	})
}
