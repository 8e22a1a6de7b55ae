package tidy

import (
	"go/ast"
	"testing"
)

// onlyAnAPI keeps the runtime out of package node. The import table does the rest.
func onlyAnAPI(t *tree) []string {
	const move = ": package node is an API; move this to internal/engine/replica"
	var out []string
	for _, f := range t.product() {
		if f.dir != "node" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if _, ok := n.(*ast.GoStmt); ok {
				out = append(out, f.at(n)+": a go statement"+move)
			}
			return true
		})
		f.uses(module+"/internal/member", func(sel *ast.SelectorExpr) {
			if name := sel.Sel.Name; name == "Member" || name == "New" || name == "Inputs" {
				out = append(out, f.at(sel)+": member."+name+move)
			}
		})
	}
	return out
}

func TestNodeIsOnlyAnAPI(t *testing.T) {
	const member = "package x\nimport \"" + module + "/internal/member\"\n"
	enforce(t, onlyAnAPI,
		files{
			"node/a.go":                    member + "var r member.AdminRequest\n",
			"internal/engine/replica/a.go": "package x\nfunc f() { go f() }\n",
		},
		files{"node/a.go": "package x\nfunc f() { go f() }\n"},
		files{"node/a.go": member + "var m *member.Member[int]\n"},
	)
}
