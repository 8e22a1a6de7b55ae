package tidy

import (
	"go/ast"
	"testing"
)

// oneWayIntoTheCore keeps the core behind Member: whatever went past that would be wired once for
// each host, or not be simulated. Other packages can't name a core, and Member hands out none.
func oneWayIntoTheCore(t *tree) (out []string) {
	for _, f := range t.sources {
		if f.in("internal/core") {
			continue
		}
		inside := f.dir == "internal/member"
		f.uses(module+"/internal/core", func(sel *ast.SelectorExpr) {
			if (sel.Sel.Name == "New" || sel.Sel.Name == "Core") && (!inside || handsOut(f, sel)) {
				out = append(out, f.at(sel)+": only member.Member uses a core: add an input or a query there")
			}
		})
	}
	return out
}

// handsOut reports whether a name occurs in the signature of an exported function, in an exported
// field, or in a function type.
func handsOut(f *goFile, name ast.Node) (found bool) {
	within := func(n ast.Node) bool { return n.Pos() <= name.Pos() && name.End() <= n.End() }
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			found = found || (n.Name.IsExported() && within(n.Type))
			return false
		case *ast.Field:
			found = found || (within(n) && (len(n.Names) == 0 || n.Names[0].IsExported()))
		}
		return true
	})
	return found
}

func TestOneWayIntoTheCore(t *testing.T) {
	for _, finding := range oneWayIntoTheCore(checkout()) {
		t.Error(finding)
	}
	const head = "package x\nimport \"" + module + "/internal/core\"\n"
	testRule(t, oneWayIntoTheCore,
		files{
			"internal/member/a.go": head + "type M struct{ c *core.Core }\nfunc New() { core.New() }\n",
			"node/a.go":            head + "var s core.Status\n",
		},
		files{"node/a_test.go": head + "func f() { core.New() }\n"},
		files{"internal/sim/a.go": head + "var c *core.Core\n"},
		files{"internal/member/a.go": head + "func (m *M) Core() *core.Core { return m.c }\n"},
		files{"internal/member/a.go": head + "type M struct{ C *core.Core }\n"},
		files{"internal/member/a.go": head + "type Input func(*core.Core)\n"},
	)
}
