package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestInvariantTable checks that every scenario and every checker file that docs/internals/INVARIANTS.md names exists.
func TestInvariantTable(t *testing.T) {
	text, err := os.ReadFile("../../docs/internals/INVARIANTS.md")
	require.NoError(t, err)
	var tests strings.Builder
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	for _, f := range files {
		b, err := os.ReadFile(f)
		require.NoError(t, err)
		tests.Write(b)
	}
	scenario := regexp.MustCompile("`(TestScenario\\w+)`")
	checker := regexp.MustCompile("`(i\\d\\d_\\w+\\.go|reset\\.go)`")
	rows := 0
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, "|")
		if !strings.HasPrefix(line, "| I") || len(cells) != 6 {
			continue
		}
		rows++
		for _, m := range scenario.FindAllStringSubmatch(line, -1) {
			require.Containsf(t, tests.String(), "func "+m[1]+"(", "%s names %s", cells[1], m[1])
		}
		for _, m := range checker.FindAllStringSubmatch(cells[4], -1) {
			require.FileExists(t, filepath.Join("checkers", m[1]))
		}
	}
	require.Greater(t, rows, 30)
}
