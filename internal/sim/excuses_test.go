package sim

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// A checker excuses only what docs/ASSUMPTIONS.md and docs/LIMITS.md tell users, and those pages name no limit that
// the simulator does not know.
func TestExcusesAreDocumented(t *testing.T) {
	assumptions, err := os.ReadFile("../../docs/ASSUMPTIONS.md")
	require.NoError(t, err)
	_, losses, _ := strings.Cut(string(assumptions), "\n## Limits that can lose data\n")
	losses, _, _ = strings.Cut(losses, "\n## ")
	others, err := os.ReadFile("../../docs/LIMITS.md")
	require.NoError(t, err)
	var titles, names []string
	for _, limit := range regexp.MustCompile(`(?m)^- \*\*(.+?)\.\*\*`).FindAllStringSubmatch(losses+string(others), -1) {
		titles = append(titles, limit[1])
	}
	for e := range checkers.Excuses {
		names = append(names, e.String())
	}
	require.ElementsMatch(t, names, titles, "checkers/excuses.go and the limits in docs/ASSUMPTIONS.md and docs/LIMITS.md")
}

// An excuse that no checker needs any longer leaves the list.
func TestExcusesAreUsed(t *testing.T) {
	used, protections := map[string]bool{}, "../../test/protections/limits_test.go"
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || (strings.HasSuffix(path, "_test.go") && path != protections) {
			return err
		}
		text, err := os.ReadFile(path)
		file := parse(t, path, string(text))
		for n := range ast.Preorder(file.syntax) {
			if call, ok := n.(*ast.CallExpr); ok && strings.HasSuffix(file.of(call.Fun), ".Excuse") {
				used[strings.TrimPrefix(file.of(call.Args[0]), "checkers.")] = true
			}
		}
		return err
	}
	require.NoError(t, filepath.WalkDir(".", visit))
	require.NoError(t, filepath.WalkDir("../../test/internal/history", visit))
	require.NoError(t, filepath.WalkDir(protections, visit))
	require.Len(t, used, int(checkers.Excuses))
}
