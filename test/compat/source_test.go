package compat

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"log"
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

var record = flag.String("record", "", "add the release `VERSION-COMMIT` to testdata")

func (r release) file(name string) string { return filepath.Join("testdata", string(r), name) }

// create makes a golden file of the release. It is closed when the test ends.
func (r release) create(t *testing.T, name string) *os.File {
	require.NoError(t, os.MkdirAll(r.file(""), 0o755))
	f, err := os.OpenFile(r.file(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	require.NoError(t, err, "the files of a release are never changed")
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	return f
}

// source is the root directory of one version of this repository.
type source string

func checkout(t *testing.T) source {
	dir, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	return source(dir)
}

// commit returns the release's commit. It skips the test if this clone lacks the commit.
func (r release) commit(t *testing.T) string {
	t.Helper()
	commit := string(r[strings.LastIndex(string(r), "-")+1:])
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("git can't find commit %s here (%v): use a clone with the whole history", commit, err)
	}
	return commit
}

// source unpacks the release into the user's cache directory. The path is part of the keys of Go's
// build cache, so in a temporary directory the release would be compiled again for each test.
func (r release) source(t *testing.T) source {
	t.Helper()
	commit := r.commit(t)
	cache, err := os.UserCacheDir()
	cache = filepath.Join(cache, "jraft-compat")
	if err != nil || os.MkdirAll(cache, 0o700) != nil {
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

// programs is the directory of all that the tests have built. A program is linked only once.
var programs string

func TestMain(m *testing.M) {
	var err error
	if programs, err = os.MkdirTemp("", "compat"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(programs)
	m.Run()
}

// build compiles the main package in dir, and returns the path of the program.
func (s source) build(t *testing.T, dir string) string {
	return s.compile(t, dir, filepath.Base(dir), ".")
}

// buildTestdata compiles the files in testdata/name against this version of the module in dir.
func (s source) buildTestdata(t *testing.T, dir, name string) string {
	files, err := filepath.Glob(filepath.Join(testdata(t, name), "*.go"))
	require.NoError(t, err)
	return s.compile(t, dir, name, files...)
}

func testdata(t *testing.T, name string) string {
	return checkout(t).path(filepath.Join("test", "compat", "testdata", name))
}

func (s source) compile(t *testing.T, dir, name string, files ...string) string {
	program := filepath.Join(programs, fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, s.path(dir), files))), name+".exe")
	if _, err := os.Stat(program); err != nil {
		build := []string{"build", "-buildvcs=false", "-ldflags=-w", "-o", program}
		output(t, s.path(dir), "go", append(build, files...)...)
	}
	return program
}

// output runs a program that must succeed, and returns its standard output.
func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, _ := outputs(t, dir, program, args...)
	return out
}

func outputs(t *testing.T, dir, program string, args ...string) (stdout, stderr string) {
	t.Helper()
	var messages bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &messages
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	out, err := cmd.Output()
	require.NoError(t, err, "%v in %s:\n%s%s", cmd, dir, out, &messages)
	return string(out), messages.String()
}
