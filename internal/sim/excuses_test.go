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

// A checker excuses only what the manual's lists of limits tell users, and those lists name no limit that
// the simulator does not know.
func TestExcusesAreDocumented(t *testing.T) {
	read := func(page string) string {
		text, err := os.ReadFile("../../docs/" + page)
		require.NoError(t, err)
		return string(text)
	}
	section := func(page, title string) string {
		_, text, _ := strings.Cut(read(page), "\n## "+title+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
		return text
	}
	limits := section("GUARANTEES.md", "Limits that can lose data") + read("LIMITS.md") + section("cluster/CLUSTER_REFERENCE.md", "Limits")
	var titles, names []string
	for _, limit := range regexp.MustCompile(`(?m)^- \*\*(.+?)\.\*\*`).FindAllStringSubmatch(limits, -1) {
		titles = append(titles, limit[1])
	}
	for e := range checkers.Excuses {
		names = append(names, e.String())
	}
	require.ElementsMatch(t, names, titles, "checkers/excuses.go and the limits in docs/GUARANTEES.md, docs/LIMITS.md and docs/cluster/CLUSTER_REFERENCE.md")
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
