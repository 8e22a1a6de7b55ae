package tidy

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"
)

const maxLineRunes = 100

// lineLength limits the characters of a line of Go; a tab counts as one. Lines of raw strings, and
// those with an address (://) or a compiler directive, may be longer.
func lineLength(t *tree) []string {
	var out []string
	for _, f := range t.sources {
		raw := rawLines(f)
		for i, l := range strings.Split(f.src, "\n") {
			n := utf8.RuneCountInString(l)
			if n <= maxLineRunes || raw[i+1] || strings.Contains(l, "://") ||
				strings.HasPrefix(l, "//go:") {
				continue
			}
			out = append(out, fmt.Sprintf("%s:%d: the line has %d characters, at most %d are "+
				"allowed; break it", f.path, i+1, n, maxLineRunes))
		}
	}
	return out
}

// rawLines returns the lines on which there is a raw string.
func rawLines(f *goFile) map[int]bool {
	raw := map[int]bool{}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		lit, ok := n.(*ast.BasicLit)
		if ok && lit.Kind == token.STRING && lit.Value[0] == '`' {
			for l := f.line(lit.Pos()); l <= f.line(lit.End()); l++ {
				raw[l] = true
			}
		}
		return true
	})
	return raw
}

func TestLineLength(t *testing.T) {
	enforce(t, lineLength,
		files{"a.go": "package x\n\n// " + strings.Repeat("ä", maxLineRunes-3) + "\n" +
			"// https://example.org/" + strings.Repeat("a", maxLineRunes) + "\n" +
			"var x = `\n" + strings.Repeat("a", 2*maxLineRunes) + "\n`\n"},
		files{"a.go": "package x\n\n// " + strings.Repeat("ä", maxLineRunes-2) + "\n"},
		files{"a_test.go": "package x\n\nvar x = \"" + strings.Repeat("a", maxLineRunes) + "\"\n"},
	)
}
