package protections

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/switches"
)

var releaseFlag = flag.String("release", "", "the `commit` that TestLongLastRelease compares with; by default the newest release")

// workloadFiles are compiled with the last release. The compiler lets them use only its public API.
var workloadFiles = []string{
	"checker_test.go", "deployment_test.go", "draw_test.go", "group_test.go", "machines_test.go", "overload_test.go", "play_test.go",
	"release_main_test.go", "service_test.go", "stop_test.go", "workload_test.go",
}

// hastyCallsBehindBurst is a seed whose steady calls have deadlines of 1 s, and meet a burst of 2.7 s with deadlines of 10 s.
const hastyCallsBehindBurst = 332716966874

// luckyBeforeHiddenLock is a seed in which 3% of the calls fail, and none on release 11. Its job locks the state outside node.Query.
const luckyBeforeHiddenLock = 332716966947

func TestLongLastRelease(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds the last release: set JRAFT_LONG=1")
	}
	commit := lastRelease(t)
	program := filepath.Join(t.TempDir(), "workloads.exe")
	build := []string{"test", "-c", "-vet=off", "-buildvcs=false", "-ldflags=-w", "-o", program}
	for _, name := range workloadFiles {
		file, err := filepath.Abs(name)
		require.NoError(t, err)
		build = append(build, file)
	}
	output(t, unpack(t, commit), "go", build...)

	eachSeed(t, seeds(12, hastyCallsBehindBurst), func(t *testing.T, seed uint64, r *report) {
		if commit == "cbd12538" && seed == luckyBeforeHiddenLock {
			t.Skip("that release had happened to move to the fastest machine before a job that hides its lock")
		}
		for i, s := range drawScenarios(seed) {
			now := playCurrent(t, s, seed)
			r.note("%v\nnow: %v", s, now)
			var c checker = s
			if w, ok := s.(*workload); ok && !*strictFlag {
				c = turnsByChance{w}
			}
			var own report
			own.compare("release "+commit, c, now, func() *outcome { return playReleased(t, program, seed, i) })
			r.lines = append(r.lines, own.lines...)
			if w, ok := s.(*workload); ok && w.stop == nil && w.electsAnyway(t, now, &own) {
				r.note("this workload causes an election, whatever the protections do")
				continue
			}
			r.findings, r.hasHole = append(r.findings, own.findings...), r.hasHole || own.hasHole
		}
	})
}

// playCurrent plays a scenario with this checkout, whose client, unlike that of a release, can be seeded.
func playCurrent(t *testing.T, s scenario, seed uint64) *outcome {
	if requests, ok := s.(*service); ok {
		return requests.run(t, seed, switches.Off{})
	}
	return inBubble(t, s.playByDefault)
}

// playReleased lets the program of a release play one scenario of a seed.
func playReleased(t *testing.T, program string, seed uint64, scenario int) (released *outcome) {
	file := filepath.Join(t.TempDir(), "outcome.json")
	output(t, ".", program, "-test.run", "^TestPlay$", "-play", fmt.Sprint(seed), "-scenario", fmt.Sprint(scenario), "-outcome", file)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &released))
	return released
}

// lastRelease returns the commit of the newest release in test/compat. It skips the test if this clone lacks the history.
func lastRelease(t *testing.T) string {
	commits := []string{*releaseFlag}
	if *releaseFlag == "" {
		var err error
		commits, err = filepath.Glob("../compat/testdata/v[0-9]*")
		require.NoError(t, err)
		require.NotEmpty(t, commits)
		for i, dir := range commits {
			commits[i] = dir[strings.LastIndex(dir, "-")+1:]
		}
	}
	newest, err := exec.Command("git", append([]string{"rev-list", "--topo-order", "--max-count=1"}, commits...)...).Output()
	if err != nil {
		t.Skipf("git can't find the commits %v here (%v): use a clone with the whole history", commits, err)
	}
	return string(newest[:8])
}

// unpack returns a directory with the commit's source. It shares that directory with test/compat, and so the results in
// Go's build cache, whose keys include the path.
func unpack(t *testing.T, commit string) string {
	cache, err := os.UserCacheDir()
	cache = filepath.Join(cache, "jraft-compat")
	if err != nil || os.MkdirAll(cache, 0o700) != nil {
		cache = t.TempDir()
	}
	dir := filepath.Join(cache, commit)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	archive := output(t, "../..", "git", "archive", "--format=zip", "-0", commit)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	partial, err := os.MkdirTemp(cache, "partial")
	require.NoError(t, err)
	defer os.RemoveAll(partial)
	require.NoError(t, os.CopyFS(partial, files))
	if err := os.Rename(partial, dir); err != nil {
		require.DirExists(t, dir, "another test may have unpacked the commit first, but has not: %v", err)
	}
	return dir
}

// output runs a program that must succeed, and returns its standard output.
func output(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var messages bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &messages
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	out, err := cmd.Output()
	require.NoError(t, err, "%v in %s:\n%s%s", cmd, dir, out, &messages)
	return out
}
