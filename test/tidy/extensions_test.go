package tidy

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// fieldsOfNoPart lists the fields of core.extensions that belong to no part. Any method of Core can change them, so the list
// must only shrink.
const fieldsOfNoPart = `times detector leaderless autoTransfer blockage promise leaseSeq workWantsLease workRuns fresh
	lastReadable hosted waiting transition retirement slowTrial lastForward room unwrittenLimit diskWasFull unsavedFrom
	saving saveWaits saveAgainAt offeredIn skipSnapshot skipSeq skipPausedUntil gapSave founding rolledBack wasMember
	wasCurrent lacked`

// extensionsAreParts keeps Core from growing: each further field of core.extensions must have a type from a package below
// internal/core, which can't reach Core.
func extensionsAreParts(exempt string) rule {
	return func(t *tree) (out []string) {
		allowed, needed := allowance{}, map[string]bool{}
		for name := range strings.FieldsSeq(exempt) {
			allowed[name] = "it belongs to no part"
		}
		inFunctions(t, func(f *goFile, _ string, n ast.Node) {
			spec, ok := n.(*ast.TypeSpec)
			if !ok || f.dir != "internal/core" || spec.Name.Name != "extensions" {
				return
			}
			for _, field := range spec.Type.(*ast.StructType).Fields.List {
				if isTypeOfAPart(f, field.Type) {
					continue
				}
				isNew := func(name *ast.Ident) bool { return allowed[name.Name] == "" }
				if len(field.Names) == 0 || slices.ContainsFunc(field.Names, isNew) {
					out = append(out, f.at(field)+": a new field of extensions must have the type of a part: put the "+
						"state and its rules into a package below internal/core")
				}
				for _, name := range field.Names {
					needed[name.Name] = true
				}
			}
		})
		return append(out, allowed.stale(needed)...)
	}
}

// isTypeOfAPart reports whether typ, or the type to which it points, is declared in a package below internal/core.
func isTypeOfAPart(f *goFile, typ ast.Expr) (found bool) {
	if pointer, ok := typ.(*ast.StarExpr); ok {
		typ = pointer.X
	}
	for _, spec := range f.ast.Imports {
		if path := strings.Trim(spec.Path.Value, `"`); strings.HasPrefix(path, module+"/internal/core/") {
			f.uses(path, func(sel *ast.SelectorExpr) { found = found || sel == typ })
		}
	}
	return found
}

func TestExtensionsAreParts(t *testing.T) {
	for _, finding := range extensionsAreParts(fieldsOfNoPart)(checkout()) {
		t.Error(finding)
	}
	having := func(fields string) files {
		return files{"internal/core/hooks.go": "package core\nimport (\n\"time\"\n\"" + module + "/internal/core/clock\"\n)\n" +
			"type extensions struct {\n" + fields + "\n}\n"}
	}
	testRule(t, extensionsAreParts("old"),
		having("old bool\nwall clock.Wall\ngroup *clock.Group"),
		having("old, added bool"), having("old bool\nat time.Duration"), having("old bool\nown local"),
		having("old bool\nlocal"), having("old bool\nwalls []clock.Wall"), having("wall clock.Wall"))
}
