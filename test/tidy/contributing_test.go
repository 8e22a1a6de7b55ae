package tidy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	// consoleStep is "$ COMMAND" or "# EDIT", and the lines that the output must contain.
	consoleStep = regexp.MustCompile(`(?m)^([$#]) (.*)\n((?:[^$#\n].*\n)*)`)
	editByHand  = regexp.MustCompile("^In (\\S+), replace `(.*)` with `(.*)`\\.$")
)

// TestLongFirstChange follows the console blocks of CONTRIBUTING.md in a copy of the checkout. A
// command must fail if the page shows a failure, and succeed otherwise.
func TestLongFirstChange(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("compiles and tests the core in a copy of the checkout: set JRAFT_LONG=1")
	}
	for _, program := range []string{"git", "make", "gofmt", "sh"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir := cloneCheckout(t)
	var script strings.Builder
	for _, block := range consoleBlock.FindAllStringSubmatch(checkout().texts["CONTRIBUTING.md"], -1) {
		script.WriteString(block[1])
	}
	for _, step := range consoleStep.FindAllStringSubmatch(script.String(), -1) {
		kind, text, shown := step[1], step[2], step[3]
		if kind == "#" {
			edit(t, dir, text)
			continue
		}
		out, err := shell(t, dir, text)
		require.Equal(t, strings.Contains(shown, "FAIL"), err != nil, "$ %s\n%s%v", text, out, err)
		for line := range strings.Lines(shown) {
			require.Contains(t, out, strings.TrimSpace(line), "$ %s", text)
		}
	}
	changed, err := shell(t, dir, "git log -2 --reverse --format= --name-only")
	require.NoError(t, err, changed)
	require.Regexp(t, `^raft/\S+\nraft/\S+_test.go\ninternal/core/\S+\ninternal/sim/\S+\n$`, changed)
}

// cloneCheckout returns a new repository with the checkout's files, committed or not.
func cloneCheckout(t *testing.T) (dir string) {
	dir = t.TempDir()
	for p := range checkout().paths {
		from, to := filepath.Join(root(), p), filepath.Join(dir, p)
		if info, err := os.Lstat(from); err != nil || !info.Mode().IsRegular() || p == ".git" {
			continue
		}
		content, err := os.ReadFile(from)
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(to), 0o700))
		require.NoError(t, os.WriteFile(to, content, 0o600))
	}
	out, err := shell(t, dir, "git init && git config user.name test && "+
		"git config user.email test@example.com && git add . && git commit -qm start")
	require.NoError(t, err, out)
	return dir
}

func edit(t *testing.T, dir, step string) {
	m := editByHand.FindStringSubmatch(step)
	require.NotNil(t, m, "the test can't do this step: %s", step)
	file := filepath.Join(dir, m[1])
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(text), m[2])
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), m[2], m[3])), 0o600))
}

func shell(t *testing.T, dir, command string) (string, error) {
	c := exec.CommandContext(t.Context(), "sh", "-c", command)
	c.Dir, c.Env = dir, append(os.Environ(), "JRAFT_LONG=", "GIT_CONFIG_GLOBAL="+os.DevNull)
	out, err := c.CombinedOutput()
	return string(out), err
}
