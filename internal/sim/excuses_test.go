package sim

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// harmless are the excuses that lose no data, give no wrong answer within the manual's assumptions, and need no operator.
// Only these may be missing from the user's manual.
var harmless = []checkers.Excuse{
	checkers.HiddenClockJump, checkers.SlowHandover, checkers.DisturbedTransfer, checkers.ForeignPace, checkers.TruncatedEntries,
	checkers.UnmeasuredCommand, checkers.PlainCommands, checkers.LongCommand, checkers.CheapBurst, checkers.HiddenLock,
	checkers.ImportOverloads, checkers.ImportMeetsBacklog, checkers.ImportTakesTurns, checkers.UnmeasuredBatch,
	checkers.LateBeat, checkers.NoSleep,
}

var (
	limitTitle = regexp.MustCompile(`(?m)^- \*\*(.+?)\.\*\*`)
	// linkedSection matches an item that links from the internals to a section of the user's manual.
	linkedSection = regexp.MustCompile(`(?m)^- \[[^]]+\]\(\.\./(\S+)#(\S+)\)`)
)

// A checker excuses only documented limits, and the lists of limits name none that the simulator does not know.
func TestExcusesAreDocumented(t *testing.T) {
	const page = "internals/EXCUSES.md"
	var manual string
	for _, link := range linkedSection.FindAllStringSubmatch(readSection(t, page, "in-the-user's-manual"), -1) {
		manual += readSection(t, link[1], link[2])
	}
	var forUsers, forContributors []string
	for e := range checkers.Excuses {
		if slices.Contains(harmless, e) {
			forContributors = append(forContributors, e.String())
		} else {
			forUsers = append(forUsers, e.String())
		}
	}
	require.ElementsMatch(t, forUsers, limitTitles(manual), "checkers/excuses.go and the sections to which docs/%s links", page)
	require.ElementsMatch(t, forContributors, limitTitles(readPage(t, page)), "the harmless excuses and docs/%s", page)
}

func readPage(t *testing.T, page string) string {
	text, err := os.ReadFile("../../docs/" + page)
	require.NoError(t, err)
	return string(text)
}

// readSection returns the section of a page whose heading, in lower case and with hyphens for spaces, is anchor.
func readSection(t *testing.T, page, anchor string) string {
	for section := range strings.SplitSeq(readPage(t, page), "\n## ") {
		heading, text, _ := strings.Cut(section, "\n")
		if strings.ReplaceAll(strings.ToLower(heading), " ", "-") == anchor {
			return text + "\n"
		}
	}
	t.Fatalf("docs/%s has no section %q", page, anchor)
	return ""
}

func limitTitles(text string) (titles []string) {
	for _, limit := range limitTitle.FindAllStringSubmatch(text, -1) {
		titles = append(titles, limit[1])
	}
	return titles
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
