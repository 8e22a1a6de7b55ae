package tidy

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"
)

// Rules of thumb. A function or file that reads better when it is longer is listed with the reason.
// Only lines with code count, so that no comment is ever too long.
const (
	usualFunctionLines = 70
	usualFileLines     = 400
	maxLineRunes       = 100
)

// longFunctions lists the functions that may be longer, each with the reason.
var longFunctions = allowance{}

// longFiles lists the files that may be longer, each with the reason.
var longFiles = map[string]string{}

// functionLength finds long functions. Tables in them (list and map literals) don't count.
func functionLength(t *tree) []string {
	var out []string
	for _, f := range t.product() {
		for _, d := range f.ast.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			n := f.codeLines(fn) - tableLines(f, fn)
			if n > usualFunctionLines && longFunctions[f.path+":"+name(fn)] == "" {
				out = append(out, fmt.Sprintf("%s: %s has %d lines of code, usual are at most %d: move "+
					"steps of it into functions, or list it in longFunctions with the reason", f.at(fn), name(fn),
					n,
					usualFunctionLines))
			}
		}
	}
	return out
}

// codeLines counts the lines of n that have code, and not only a comment.
func (f *goFile) codeLines(n ast.Node) int {
	lines := map[int]bool{}
	ast.Inspect(n, func(x ast.Node) bool {
		switch x := x.(type) {
		case nil, *ast.CommentGroup, *ast.Comment:
			return false
		case *ast.BasicLit: // a raw string has several lines
			for l := f.line(x.Pos()); l < f.line(x.End()); l++ {
				lines[l] = true
			}
		}
		if x != n {
			lines[f.line(x.Pos())] = true
		}
		lines[f.line(x.End()-1)] = true
		return true
	})
	lines[f.line(n.Pos())] = true
	return len(lines)
}

// tableLines counts the lines inside the list and map literals of a function.
func tableLines(f *goFile, fn *ast.FuncDecl) int {
	n := 0
	ast.Inspect(fn, func(x ast.Node) bool {
		lit, ok := x.(*ast.CompositeLit)
		if !ok {
			return true
		}
		switch lit.Type.(type) {
		case *ast.ArrayType, *ast.MapType:
			n += f.line(lit.End()) - f.line(lit.Pos())
			return false
		}
		return true
	})
	return n
}

// name returns Function or Type.Method.
func name(fn *ast.FuncDecl) string {
	if fn.Recv == nil || len(fn.Recv.List) == 0 {
		return fn.Name.Name
	}
	return receiver(fn) + "." + fn.Name.Name
}

// receiver returns the name of the type of a method's receiver.
func receiver(fn *ast.FuncDecl) string {
	x := fn.Recv.List[0].Type
	for {
		switch y := x.(type) {
		case *ast.StarExpr:
			x = y.X
		case *ast.IndexExpr:
			x = y.X
		case *ast.IndexListExpr:
			x = y.X
		case *ast.Ident:
			return y.Name
		default:
			return ""
		}
	}
}

func TestFunctionLength(t *testing.T) {
	long := strings.Repeat("\tg()\n", usualFunctionLines-1)
	table := "\tx := []int{\n" + strings.Repeat("\t\t1,\n", usualFunctionLines) + "\t}\n"
	enforce(t, functionLength,
		files{
			"a.go":      "package x\nfunc f() {\n" + table + long[:len(long)-2*len("\tg()\n")] + "}\n",
			"a_test.go": "package x\nfunc f() {\n" + long + "}\n",
		},
		files{"a.go": "package x\nfunc f() {\n" + long + "}\n"},
		files{"a.go": "package x\nfunc (T) f() {\n" + table + long + "}\n"},
	)
}

func fileLength(t *tree) []string {
	var out []string
	for _, f := range t.product() {
		if n := f.codeLines(f.ast); n > usualFileLines && longFiles[f.path] == "" {
			out = append(out, fmt.Sprintf("%s: %d lines of code, usual are at most %d: split it by theme, "+
				"or list it in longFiles with the reason", f.path, n, usualFileLines))
		}
	}
	return out
}

func TestFileLength(t *testing.T) {
	enforce(t, fileLength,
		files{
			"a.go": "package x\n" + strings.Repeat("// A comment.\n\n", usualFileLines) +
				strings.Repeat("var _ = 1\n", usualFileLines-1),
			"a_test.go": "package x\n" + strings.Repeat("var _ = 1\n", usualFileLines),
		},
		files{"a.go": "package x\n" + strings.Repeat("var _ = 1\n", usualFileLines)},
	)
}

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
