package tidy

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

const manualURL = "https://" + module + "/blob/main/"

var barePage = regexp.MustCompile(`(?:^|[^/\w])(docs/[\w/-]+\.md)`)

// manualLinks requires the documentation of public packages to name pages of the manual by their URLs, because
// pkg.go.dev does not link a path. The rule [links] checks that those pages exist.
func manualLinks(t *tree) []string {
	var out []string
	for _, f := range t.product() {
		if strings.Contains(f.path, "internal/") || f.in("test", "examples") || f.ast.Name.Name == "main" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			comments, shown := commentsOf(n)
			for _, c := range comments {
				if m := barePage.FindStringSubmatch(c.Text()); shown && m != nil {
					out = append(out, f.at(c)+": write "+manualURL+m[1])
				}
			}
			return shown
		})
	}
	return out
}

// commentsOf returns the comments of a node, which may be nil, and whether go doc shows that node.
func commentsOf(n ast.Node) (_ []*ast.CommentGroup, shown bool) {
	switch n := n.(type) {
	case *ast.File:
		return []*ast.CommentGroup{n.Doc}, true
	case *ast.FuncDecl:
		return []*ast.CommentGroup{n.Doc}, n.Name.IsExported()
	case *ast.GenDecl:
		for _, s := range n.Specs {
			_, exported := commentsOf(s)
			shown = shown || exported
		}
		return []*ast.CommentGroup{n.Doc}, shown
	case *ast.TypeSpec:
		return []*ast.CommentGroup{n.Doc, n.Comment}, n.Name.IsExported()
	case *ast.ValueSpec:
		return []*ast.CommentGroup{n.Doc, n.Comment}, n.Names[0].IsExported()
	case *ast.Field:
		return []*ast.CommentGroup{n.Doc, n.Comment}, len(n.Names) == 0 || n.Names[0].IsExported()
	case *ast.BlockStmt:
		return nil, false
	}
	return nil, true
}

func TestManualLinks(t *testing.T) {
	code := func(s string) files { return files{"node/a.go": s} }
	enforce(t, manualLinks,
		code("// See "+manualURL+"docs/A.md.\npackage node\n// See docs/A.md.\nconst hidden = 1"),
		code("// See docs/A.md.\npackage node"),
		code("package node\n// docs/A.md explains F.\nfunc F() {}"),
		code("package node\ntype T struct {\n// See docs/A.md.\nF int\n}"),
	)
}
