package compat

import (
	"archive/zip"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/jraft-go/jraft"

func long(t *testing.T) {
	t.Helper()
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds and runs programs: set JRAFT_LONG=1")
	}
}

// release is the name of a directory in testdata: VERSION-COMMIT.
type release string

func eachRelease(t *testing.T, test func(*testing.T, release)) {
	dirs, err := filepath.Glob(filepath.Join("testdata", "v[0-9]*"))
	require.NoError(t, err)
	require.NotEmpty(t, dirs)
	for _, dir := range dirs {
		name := filepath.Base(dir)
		t.Run(name, func(t *testing.T) { test(t, release(name)) })
	}
}

// source is the root directory of one version of this repository.
type source string

func checkout(t *testing.T) source {
	dir, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	return source(dir)
}

// source unpacks the release into the user's cache directory. The path is part of the keys of Go's
// build cache, so in a temporary directory the release would be compiled again for each test.
func (r release) source(t *testing.T) source {
	t.Helper()
	commit := string(r[strings.LastIndex(string(r), "-")+1:])
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("git can't find commit %s here (%v): use a clone with the whole history", commit, err)
	}
	cache, err := os.UserCacheDir()
	if cache = filepath.Join(cache, "jraft-compat"); err != nil || os.MkdirAll(cache, 0o700) != nil {
		cache = t.TempDir()
	}
	dir := filepath.Join(cache, commit)
	if _, err := os.Stat(dir); err == nil {
		return source(dir)
	}

	archive := output(t, string(checkout(t)), "git", "archive", "--format=zip", "-0", commit)
	files, err := zip.NewReader(strings.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	partial, err := os.MkdirTemp(cache, "partial")
	require.NoError(t, err)
	defer os.RemoveAll(partial)
	require.NoError(t, os.CopyFS(partial, files))
	if err := os.Rename(partial, dir); err != nil { // another test may have been faster
		require.DirExists(t, dir, err)
	}
	return source(dir)
}

func (s source) path(dir string) string { return filepath.Join(string(s), dir) }

// build compiles the main package in dir, and returns the path of the program.
func (s source) build(t *testing.T, dir string) string {
	program := filepath.Join(t.TempDir(), filepath.Base(dir)+".exe")
	output(t, s.path(dir), "go", "build", "-buildvcs=false", "-o", program, ".")
	return program
}

// buildTestdata compiles testdata/name/main.go against this version of the module in dir.
func (s source) buildTestdata(t *testing.T, dir, name string) string {
	main, err := filepath.Abs(filepath.Join("testdata", name, "main.go"))
	require.NoError(t, err)
	program := filepath.Join(t.TempDir(), name+".exe")
	output(t, s.path(dir), "go", "build", "-buildvcs=false", "-o", program, main)
	return program
}

// output runs a program that must succeed, and returns its standard output.
func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	var messages bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &messages
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	out, err := cmd.Output()
	require.NoError(t, err, "%v in %s:\n%s%s", cmd, dir, out, &messages)
	return string(out)
}
