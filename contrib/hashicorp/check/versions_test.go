package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The parent requires the oldest version that it supports, so that a move upgrades nothing.
func TestLongParentPassesWithTheNewestVersion(t *testing.T) {
	needLong(t)
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum"} {
		content := must(os.ReadFile(filepath.Join("..", name)))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	for _, args := range [][]string{
		{"get", "github.com/hashicorp/raft@v1.8.0"}, {"mod", "tidy"}, {"test", "-count=1", "./..."},
	} {
		cmd := exec.Command("go", args...)
		cmd.Dir = ".."
		cmd.Env = append(os.Environ(), "GOFLAGS=-modfile="+filepath.Join(dir, "go.mod"))
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "go %v:\n%s", args, out)
	}
}
