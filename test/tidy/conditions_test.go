package tidy

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var goBlock = regexp.MustCompile("(?ms)^[ \t]*```go\n(.*?)^[ \t]*```$")

// conditions forbids an unrelated statement at the start of an if or a switch, and && inside ||
// without parentheses. It checks the Go files outside testdata, and the Go blocks of the pages.
func conditions(t *tree) []string {
	var out []string
	for _, f := range t.sources {
		if slices.Contains(strings.Split(f.dir, "/"), "testdata") {
			continue
		}
		unclearConditions(f.ast, func(at token.Pos, advice string) {
			out = append(out, f.atPos(at)+": "+advice)
		})
	}
	for _, p := range t.pages() {
		text := t.texts[p]
		for _, m := range goBlock.FindAllStringSubmatchIndex(text, -1) {
			first, block := 1+strings.Count(text[:m[2]], "\n"), text[m[2]:m[3]]
			check := func(line int, excerpt string) bool {
				fset := token.NewFileSet()
				code := parseExcerpt(fset, excerpt)
				if code != nil {
					unclearConditions(code, func(at token.Pos, advice string) {
						out = append(out, fmt.Sprintf("%s:%d: %s", p, line+fset.Position(at).Line-1, advice))
					})
				}
				return code != nil
			}
			if check(first, block) {
				continue
			}
			// The block leaves something out, so only its single lines can be parsed.
			for i, line := range strings.Split(block, "\n") {
				check(first+i, strings.TrimPrefix(strings.TrimSpace(line), "} else "))
			}
		}
	}
	return out
}

// parseExcerpt parses a whole file, declarations, statements, the first line of a statement, or a
// case. It returns nil for any other text. The lines keep their numbers.
func parseExcerpt(fset *token.FileSet, excerpt string) *ast.File {
	const body = "package x; func _() {"
	for _, form := range []string{
		"%s", "package x; %s", body + "%s\n}", body + "%s\n}}", body + "switch { %s\n}}",
	} {
		code, err := parser.ParseFile(fset, "", fmt.Sprintf(form, excerpt), parser.SkipObjectResolution)
		if err == nil {
			return code
		}
	}
	return nil
}

// unclearConditions calls found for each place in the code that breaks the rule of conditions.
func unclearConditions(code ast.Node, found func(at token.Pos, advice string)) {
	const moveIt = "the condition does not test what this statement sets: put it on its own line"
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			if !prepares(n.Init, n.Cond) {
				found(n.Init.Pos(), moveIt)
			}
		case *ast.SwitchStmt:
			if !prepares(n.Init, testedBy(n)...) {
				found(n.Init.Pos(), moveIt)
			}
		case *ast.TypeSwitchStmt:
			if !prepares(n.Init, n.Assign) {
				found(n.Init.Pos(), moveIt)
			}
		case *ast.BinaryExpr:
			if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
				found(n.OpPos, "put parentheses around the && inside this ||")
			}
		}
		return true
	})
}

func isAnd(e ast.Expr) bool {
	b, ok := e.(*ast.BinaryExpr)
	return ok && b.Op == token.LAND
}

// testedBy returns the tag of a switch, or else the expressions of its cases.
func testedBy(s *ast.SwitchStmt) []ast.Node {
	if s.Tag != nil {
		return []ast.Node{s.Tag}
	}
	var all []ast.Node
	for _, clause := range s.Body.List {
		for _, e := range clause.(*ast.CaseClause).List {
			all = append(all, e)
		}
	}
	return all
}

// prepares reports whether the statement is absent, declares variables, or assigns to something
// that occurs in the tested expressions.
func prepares(first ast.Stmt, tested ...ast.Node) bool {
	a, ok := first.(*ast.AssignStmt)
	if !ok {
		return first == nil
	}
	if a.Tok != token.ASSIGN {
		return a.Tok == token.DEFINE
	}
	assigned := map[string]bool{}
	for _, e := range a.Lhs {
		assigned[types.ExprString(e)] = true
	}
	for _, test := range tested {
		for n := range ast.Preorder(test) {
			if e, ok := n.(ast.Expr); ok && assigned[types.ExprString(e)] {
				return true
			}
		}
	}
	return false
}

func TestConditions(t *testing.T) {
	code := func(s string) files { return files{"a.go": "package x\nfunc f() {\n" + s + "\n}\n"} }
	page := func(s string) files { return files{"docs/A.md": "# A\n```go\n" + s + "\n```\n"} }
	good := code("if err := g(); err != nil {}\nif n, c.err = g(); c.err != nil {}\n" +
		"switch n, ok = g(); {\ncase !ok:\n}\nif (a && b) || c {}\nif a && (b || c) {}")
	good["x/testdata/a.go"] = "package x\nvar _ = a && b || c\n"
	good["docs/A.md"] = "```go\nif v, ok := m[k]; ok {}\n```\n```sh\na && b || c\n```\n"
	enforce(t, conditions, good,
		code("if g(); err != nil {}"),
		code("if n++; n > 3 {}"),
		code("if n += 2; n > 3 {}"),
		code("if n = g(); err != nil {}"),
		code("if a {} else if g(); b {}"),
		code("switch n = g(); m {\ncase n:\n}"),
		code("switch g(); {\ncase a:\n}"),
		code("switch g(); v.(type) {}"),
		code("_ = a && b || c"),
		code("_ = a || b && c"),
		page("if n++; n > 3 {}"),
		page("func f() bool { return a && b || c }"),
		page("package main\nvar _ = a && b || c"),
		page("...\nif n++; n > 3 { // why\n...\n}"),
		page("...\n} else if g(); b {"),
		page("...\ncase a && b || c:"),
	)
}
