package tidy

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	vagueWord    = regexp.MustCompile(`(Impl|Helpers?|Utils?|Common|Base|Ctx|Misc)$`)
	vaguePackage = regexp.MustCompile(`^(impl|helpers?|utils?|common|base|misc)$`)
	vagueFile    = regexp.MustCompile(`(^|_)(impl|helpers?|utils?|common|base|misc)(_test)?\.go$`)
	getter       = regexp.MustCompile(`^Get[A-Z]`)
)

// names forbids words without meaning in the names of files, packages, types and functions.
func names(t *tree) []string {
	var out []string
	for _, f := range t.sources {
		if vaguePackage.MatchString(f.ast.Name.Name) || vagueFile.MatchString(path.Base(f.path)) {
			out = append(out, f.path+": name it for the idea it holds, not helper, util or common")
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			id := declared(n)
			if id == nil {
				return true
			}
			if w := vagueWord.FindString(strings.ToUpper(id.Name[:1]) + id.Name[1:]); w != "" {
				out = append(out, f.at(id)+": "+id.Name+": name what it is, not "+w)
			}
			ours := f.dir != "contrib/hashicorp" && f.dir != "examples/frameworks" // those have the names of other libraries
			ours = ours && id.Name != "GetRequestMetadata"                         // gRPC's credentials need this method
			ours = ours && id.Name != "GetLog"                                     // the LogStore of hashicorp/raft needs this method
			if _, fn := n.(*ast.FuncDecl); (fn || isField(n)) && ours && getter.MatchString(id.Name) {
				out = append(out, f.at(id)+": "+id.Name+": drop the Get")
			}
			return true
		})
	}
	return out
}

// declared returns the name of a type, a function or a method of an interface.
func declared(n ast.Node) *ast.Ident {
	switch n := n.(type) {
	case *ast.TypeSpec:
		return n.Name
	case *ast.FuncDecl:
		return n.Name
	case *ast.Field:
		if isField(n) {
			return n.Names[0]
		}
	}
	return nil
}

// isField reports whether n declares a method of an interface (or a field of a function type).
func isField(n ast.Node) bool {
	f, ok := n.(*ast.Field)
	if !ok || len(f.Names) != 1 {
		return false
	}
	_, ok = f.Type.(*ast.FuncType)
	return ok
}

func TestNames(t *testing.T) {
	enforce(t, names,
		files{"database.go": "package database\ntype Database struct{}\n" +
			"func (Database) Getter(ctx int) {}\nfunc Get() {}\n"},
		files{"a.go": "package x\ntype StoreImpl struct{}\n"},
		files{"a.go": "package x\ntype helper struct{}\n"},
		files{"a.go": "package x\nfunc parseUtil() {}\n"},
		files{"a.go": "package x\nfunc (T) GetTerm() {}\n"},
		files{"a.go": "package x\ntype T interface{ GetTerm() }\n"},
		files{"a.go": "package x\ntype runCtx int\n"},
		files{"a.go": "package util\n"},
		files{"store_helpers.go": "package x\n"},
	)
}

var unfinished = regexp.MustCompile(`\b(TODO|FIXME|XXX)\b`)

// finished forbids notes about unfinished work, and tests that skip without saying why.
func finished(t *tree) []string {
	var out []string
	for _, f := range t.sources {
		for _, g := range f.ast.Comments {
			for _, c := range g.List {
				if w := unfinished.FindString(c.Text); w != "" {
					out = append(out, f.at(c)+": "+w+": do it, or open an issue and delete the note")
				}
			}
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if skipsSilently(n) {
				out = append(out, f.at(n)+": give the reason for the skip: .ci/run lists it")
			}
			return true
		})
	}
	return out
}

// skipsSilently reports whether n is a call of t.Skip or t.SkipNow without a reason.
func skipsSilently(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) > 0 {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !regexp.MustCompile(`^(Skip|SkipNow)$`).MatchString(sel.Sel.Name) {
		return false
	}
	id, ok := sel.X.(*ast.Ident)
	return ok && token.IsIdentifier(id.Name) && regexp.MustCompile(`^(t|b|f|tb|rt)$`).MatchString(id.Name)
}

func TestFinished(t *testing.T) {
	enforce(t, finished,
		files{"a_test.go": "package x\n// a todo list\nfunc f() { r.Skip(); t.Skip(`no JDK`) }\n"},
		files{"a.go": "package x\n// TO" + "DO: more\n"},
		files{"a.go": "package x\n\nvar x = 1 // FIX" + "ME\n"},
		files{"a_test.go": "package x\nfunc f() { t.Skip() }\n"},
		files{"a_test.go": "package x\nfunc f() { tb.SkipNow() }\n"},
	)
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
