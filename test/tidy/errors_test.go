package tidy

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

const errorsDoc = "docs/reference/ERRORS.md"

// errorRow is the beginning of the table row that explains an error of package raft.
var errorRow = regexp.MustCompile("(?m)^\\| `raft\\.(Err\\w+)` \\|")

// errorsExplained requires docs/reference/ERRORS.md to have one row for each exported error of package raft,
// and none for others.
func errorsExplained(t *tree) []string {
	explained := map[string]int{}
	for _, m := range errorRow.FindAllStringSubmatch(t.texts[errorsDoc], -1) {
		explained[m[1]]++
	}
	var out []string
	for _, f := range t.product() {
		if f.dir != "raft" {
			continue
		}
		for _, d := range f.ast.Decls {
			vars, ok := d.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, s := range vars.Specs {
				v, ok := s.(*ast.ValueSpec)
				if !ok {
					continue
				}
				for _, n := range v.Names {
					if strings.HasPrefix(n.Name, "Err") && explained[n.Name] != 1 {
						out = append(out, f.at(n)+": "+errorsDoc+" must have one row that begins with | `raft."+
							n.Name+"` |, which says what the error means and what to do")
					}
					delete(explained, n.Name)
				}
			}
		}
	}
	for _, name := range sorted(explained) {
		out = append(out, errorsDoc+": there is no raft."+name)
	}
	return out
}

func TestErrorsExplained(t *testing.T) {
	code := "package raft\nvar (\nErrA = 1\nErrB, errC = 2, 3\n)\nfunc f() {}\n"
	text := func(s string) files { return files{"raft/errors.go": code, errorsDoc: s} }
	const a, b = "| `raft.ErrA` | x |\n", "| `raft.ErrB` | x |\n"
	enforce(t, errorsExplained, text(a+b),
		text(a),
		text(a+a+b),
		text(a+b+"| `raft.ErrD` | x |\n"),
		files{"raft/errors.go": code},
	)
}
