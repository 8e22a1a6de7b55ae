package main

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	store "github.com/jraft-go/jraft/snapshot"
)

// pipeIn makes a short text the standard input.
func pipeIn(t *testing.T, text []byte) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	_, err = w.Write(text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	before := os.Stdin
	os.Stdin = r
	t.Cleanup(func() { os.Stdin = before })
}

func TestBackupsThroughPipesAndGzip(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	g := newGroup(t, "n1")
	g.apply("n1", "a")
	// The first address refuses, so each backup has to be offered twice.
	t.Setenv(remote.AddrVariable, serve(t, http.NotFound)+","+g.urls["n1"])
	var plain, packed, messages bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"backup", "-"}, &plain, &messages), &messages)
	require.Contains(t, messages.String(), "done")
	require.NotContains(t, plain.String(), "done")
	z := gzip.NewWriter(&packed)
	_, _ = z.Write(plain.Bytes())
	require.NoError(t, z.Close())

	var dir string
	for _, backup := range []*bytes.Buffer{&plain, &packed} {
		for _, name := range []string{"-", fileWith(t, ".", "backup", backup.String())} {
			g.apply("n1", "b")
			pipeIn(t, backup.Bytes())
			ctl(t, 0, "restore", name, "--yes")
			require.Equal(t, "a", g.state("n1"))

			pipeIn(t, backup.Bytes())
			dir = filepath.Join(t.TempDir(), "n1")
			ctl(t, 0, "dir", "import", dir, name, "--id", "n1", "--voter", "n1=a:1, n2=b:1,")
		}
	}
	var exported bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"dir", "export", dir, "-"}, &exported, &messages))
	pipeIn(t, exported.Bytes())
	require.Contains(t, ctl(t, 0, "restore", "-"), "of group default, whose last entry is of ")
	require.NoFileExists(t, "-")
}

func TestDamagedBackupsAreNeitherSavedNorSent(t *testing.T) {
	sound, err := os.ReadFile(goldenBackup)
	require.NoError(t, err)
	flipped := bytes.Clone(sound)
	flipped[len(sound)-13]++
	unasked := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("sent") })
	for cause, text := range map[string]string{
		"checksum": string(flipped), "truncated": string(sound[:len(sound)-1]), "empty": "",
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "b")
		require.Contains(t, ctl(t, cli.ExitFailed, "backup", file, "-a", answering(t, text)), cause)
		require.NoFileExists(t, file)

		fileWith(t, dir, "b", text)
		require.Contains(t, ctl(t, cli.ExitFailed, "restore", file, "-a", unasked), cause)
		require.Contains(t, ctl(t, cli.ExitFailed, "restore", file, "-a", unasked, "--yes"), cause)
	}
}

func TestRestoreShowsWhenTheBackupWasTaken(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s, dir := virtualSite(t, "shop", 3, "n1", "n2", "n3"), t.TempDir()
		s.fill("a")
		filled := time.Now()
		time.Sleep(time.Minute)
		taken, file := time.Now(), filepath.Join(dir, "a.backup")
		ctl(t, 0, "backup", file, "--group=a")
		require.NoError(t, os.Chtimes(file, time.Time{}, taken.AddDate(1, 0, 0))) // as after a download
		require.Contains(t, ctl(t, 0, "restore", file, "--group=a"), "taken at "+taken.Local().Format(time.DateTime))

		// A backup of an earlier release, or of Node.Backup, has only the time of its last entry.
		stamped, err := os.ReadFile(file)
		require.NoError(t, err)
		plain, err := store.StampExport(bytes.NewReader(stamped), time.Time{})
		require.NoError(t, err)
		old, err := io.ReadAll(plain)
		require.NoError(t, err)
		plan := ctl(t, 0, "restore", fileWith(t, dir, "old.backup", string(old)), "--group=a")
		require.Contains(t, plan, "whose last entry is of "+filled.Local().Format("2006-01-02 15:04:"))
	})
}
