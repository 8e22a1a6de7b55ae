package compat

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Routes and JSON are read from the source, because many fields appear only in rare states.

func typeCheck(t *testing.T, dir string) *types.Info {
	exports := map[string]string{}
	list := output(t, dir, "go", "list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	for _, line := range lines(list) {
		pkg, file, _ := strings.Cut(line, " ")
		exports[pkg] = file
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range lines(output(t, dir, "go", "list", "-f", `{{join .GoFiles "\n"}}`)) {
		f, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, 0)
		require.NoError(t, err)
		files = append(files, f)
	}
	open := func(pkg string) (io.ReadCloser, error) { return os.Open(exports[pkg]) }
	config := types.Config{Importer: importer.ForCompiler(positions, "gc", open)}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	_, err := config.Check(module, positions, files, info)
	require.NoError(t, err)
	return info
}

var route = regexp.MustCompile(`^((GET|POST|PUT|PATCH|DELETE) /\S*|/\w+/)$`)

// addPackage adds the routes of a package, the environment variables that it reads, and its JSON
// objects. An object is known by its fields, so that its Go type may be renamed or moved.
func (s *surface) addPackage(dir string, info *types.Info) {
	if strings.HasPrefix(dir, "internal/") { // its folder may change, which no user notices
		dir = "internal/" + dir[strings.LastIndex(dir, "/")+1:]
	}
	text := func(x ast.Expr) string {
		if v := info.Types[x].Value; v != nil && v.Kind() == constant.String {
			return constant.StringVal(v)
		}
		return ""
	}
	for x, of := range info.Types {
		if route.MatchString(text(x)) {
			s.add("route " + dir + " " + text(x))
		}
		if of.IsValue() && ours(of.Type) && hasJSONTags(of.Type) && jsonKind(of.Type) == "object" {
			s.add("json "+dir, jsonFields("", of.Type, nil)...)
		}
		call, ok := x.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		if strings.HasSuffix(types.ExprString(call.Fun), "Getenv") && text(call.Args[0]) != "" {
			s.add("environment " + dir + " " + text(call.Args[0]))
		}
		if object, ok := call.Args[0].(*ast.CompositeLit); ok && isMap(info.TypeOf(object)) {
			var fields []string // as in Encode(map[string]any{...})
			for _, e := range object.Elts {
				pair := e.(*ast.KeyValueExpr)
				fields = append(fields, jsonFields("."+text(pair.Key), info.TypeOf(pair.Value), nil)...)
			}
			s.add("json "+dir, fields...)
		}
	}
}

func ours(t types.Type) bool {
	_, named := t.(*types.Named)
	return !named || strings.HasPrefix(t.String(), module)
}

func isMap(t types.Type) bool {
	_, ok := t.(*types.Map)
	return ok
}

func hasJSONTags(t types.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < s.NumFields(); i++ {
		if reflect.StructTag(s.Tag(i)).Get("json") != "" {
			return true
		}
	}
	return false
}

// jsonKind returns what encoding/json makes of a type, or "any" if the type does not tell.
func jsonKind(t types.Type) string {
	methods := types.NewMethodSet(types.NewPointer(t))
	if methods.Lookup(nil, "MarshalText") != nil || t.String() == "[]byte" {
		return "string"
	}
	if methods.Lookup(nil, "MarshalJSON") != nil {
		return "any"
	}
	switch t := t.Underlying().(type) {
	case *types.Struct:
		return "object"
	case *types.Slice, *types.Array:
		return "array"
	case *types.Map:
		return "map"
	case *types.Basic:
		if t.Info()&types.IsNumeric != 0 {
			return "number"
		}
		return types.Default(t).String()
	}
	return "any"
}

// jsonFields returns the leaves of a value at the path, such as .members[].id=string. The value is
// inside values of the outer types.
func jsonFields(path string, t types.Type, outer []types.Type) (fields []string) {
	if slices.Contains(outer, t) {
		return nil
	}
	outer = append(slices.Clip(outer), t)
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return jsonFields(path, p.Elem(), outer)
	}
	type container interface{ Elem() types.Type }
	switch kind := jsonKind(t); kind {
	case "array":
		return jsonFields(path+"[]", t.Underlying().(container).Elem(), outer)
	case "map":
		return jsonFields(path+".*", t.Underlying().(container).Elem(), outer)
	case "object":
		s := t.Underlying().(*types.Struct)
		for i := range s.NumFields() {
			f := s.Field(i)
			name, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
			if f.Embedded() && name == "" {
				fields = append(fields, jsonFields(path, f.Type(), outer)...)
			} else if f.Exported() && name != "-" {
				fields = append(fields, jsonFields(path+"."+cmp.Or(name, f.Name()), f.Type(), outer)...)
			}
		}
		return fields
	default:
		return []string{path + "=" + kind}
	}
}
