package compat

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
)

// TestLongStored continues from the golden directories and backups of each release: those of single
// members, of Hosts and of autopilots. testdata/stored says what is in them. Then the last release takes
// them back. (Older golden directories are in node/testdata.)
func TestLongStored(t *testing.T) {
	long(t)
	if *record != "" {
		recordStored(t, release(*record))
	}
	current, raftctl := buildStored(t, checkout(t)), checkout(t).build(t, "cmd/raftctl")
	eachRelease(t, "stored.tar.gz", func(t *testing.T, r release) {
		dir := unpack(t, r.file("stored.tar.gz"))
		requireMoveAndRemoval(t, dir)
		for _, owner := range []string{"members/n1", "members/n3", "hosts/h1", "hosts/h2", "pilots/p1"} {
			output(t, dir, raftctl, "dir", "verify", owner)
		}
		golden, err := os.ReadFile(r.file("survey.txt"))
		require.NoError(t, err)
		require.Equal(t, lines(string(golden)), current.run(t, "survey", dir))
		current.run(t, "continue", dir, "0")

		if r == lastRelease {
			old := buildStored(t, r.source(t))
			require.Equal(t, current.run(t, "survey", dir), old.run(t, "survey", dir))
			old.run(t, "continue", dir, "1")
			current.run(t, "continue", dir, "2")
		}
	})
}

// TestLongStoredByThisCheckout is the way back for groups that were founded, moved or removed after
// the upgrade.
func TestLongStoredByThisCheckout(t *testing.T) {
	long(t)
	current := buildStored(t, checkout(t))
	old, dir := buildStored(t, lastRelease.source(t)), t.TempDir()
	current.run(t, "write", dir)
	requireMoveAndRemoval(t, dir)
	found := old.run(t, "survey", dir)
	require.Equal(t, current.run(t, "survey", dir), found)
	old.run(t, "continue", dir, "0")
}

// TestLongNoticesStored: this checkout obeys the drains and deletions that each release has stored,
// and the last release obeys those of this checkout.
func TestLongNoticesStored(t *testing.T) {
	long(t)
	build := func(t *testing.T, s source) stored { return stored(s.buildTestdata(t, ".", "notices")) }
	if r := release(*record); r != "" {
		dir := t.TempDir()
		build(t, r.source(t)).run(t, "write", dir)
		pack(t, dir, r.create(t, "notices.tar.gz"))
	}
	current := build(t, checkout(t))
	eachRelease(t, "notices.tar.gz", func(t *testing.T, r release) {
		current.run(t, "verify", unpack(t, r.file("notices.tar.gz")))

		if r == lastRelease {
			old, dir := build(t, r.source(t)), t.TempDir()
			current.run(t, "write", dir)
			old.run(t, "verify", dir)
		}
	})
}

func requireMoveAndRemoval(t *testing.T, dir string) {
	var records []string
	require.NoError(t, logmanager.Scan(filepath.Join(dir, "hosts", "h1", "log"),
		func(r *logmanager.Record) error {
			records = append(records, string(r.Kind)+" "+string(r.Group))
			return nil
		}))
	require.Subset(t, records, []string{"move quiet", "remove early", "remove late"})
}

// stored is the path of a program that was built from testdata/stored or testdata/notices.
type stored string

func buildStored(t *testing.T, s source) stored { return stored(s.buildTestdata(t, ".", "stored")) }

func (s stored) run(t *testing.T, args ...string) []string {
	t.Helper()
	out, log := outputs(t, ".", string(s), args...)
	assert.Empty(t, complaints(log), "in the log of %v", args)
	return lines(out)
}

func recordStored(t *testing.T, r release) {
	program, dir := buildStored(t, r.source(t)), t.TempDir()
	program.run(t, "write", dir)
	pack(t, dir, r.create(t, "stored.tar.gz"))
	survey := output(t, ".", string(program), "survey", dir)
	_, err := io.WriteString(r.create(t, "survey.txt"), survey)
	require.NoError(t, err)
}

func pack(t *testing.T, dir string, out io.Writer) {
	zip, err := gzip.NewWriterLevel(out, gzip.BestCompression)
	require.NoError(t, err)
	files := tar.NewWriter(zip)
	require.NoError(t, errors.Join(files.AddFS(os.DirFS(dir)), files.Close(), zip.Close()))
}

func unpack(t *testing.T, archive string) (dir string) {
	dir = t.TempDir()
	in, err := os.Open(archive)
	require.NoError(t, err)
	defer in.Close()
	zip, err := gzip.NewReader(in)
	require.NoError(t, err)
	for files := tar.NewReader(zip); ; {
		head, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		require.NoError(t, err)
		name := filepath.Join(dir, filepath.FromSlash(head.Name))
		if head.Typeflag == tar.TypeDir {
			require.NoError(t, os.Mkdir(name, 0o700))
			continue
		}
		out, err := os.Create(name)
		require.NoError(t, err)
		_, err = io.Copy(out, files)
		require.NoError(t, errors.Join(err, out.Close()))
	}
}
