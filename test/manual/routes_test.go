package manual

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// route is a route of the admin API, as the comment of a handler describes it.
type route struct{ pattern, text string }

var (
	handlers = []string{"Handler", "PilotHandler", "HostHandler", "ClusterHandler"}
	// commentedRoute matches a route in the indented part of a comment, with the lines that continue its description.
	commentedRoute = regexp.MustCompile(`(?m)^\t(GET|POST) +(/\S*)(.*\n(?:\t .*\n)*)`)
	routePattern   = regexp.MustCompile(`^(GET|POST) /`)
)

func adminSources(t *testing.T) map[string]*ast.File {
	paths, err := filepath.Glob("../../admin/*.go")
	require.NoError(t, err)
	files := map[string]*ast.File{}
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			files[filepath.Base(path)], err = parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
			require.NoError(t, err)
		}
	}
	return files
}

// commentedRoutes returns the routes in the comment of each function.
func commentedRoutes(files map[string]*ast.File) map[string][]route {
	routes := map[string][]route{}
	for _, file := range files {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil {
				for _, m := range commentedRoute.FindAllStringSubmatch(f.Doc.Text(), -1) {
					routes[f.Name.Name] = append(routes[f.Name.Name], route{m[1] + " " + m[2], m[3]})
				}
			}
		}
	}
	return routes
}

func TestTablesOfRoutes(t *testing.T) {
	routes := commentedRoutes(adminSources(t))
	for _, handler := range handlers {
		require.NotEmpty(t, routes[handler], handler)
		table := "| route | meaning |\n|---|---|\n"
		for _, r := range routes[handler] {
			table += fmt.Sprintf("| `%s` | %s |\n", r.pattern, cell(r.text))
		}
		requireTable(t, "reference/ADMIN_API.md", handler, table)
	}
}

// The tables come from the comments, so those must name each route that the code registers, with its parameters.
func TestCommentsHaveAllRoutes(t *testing.T) {
	files, described := adminSources(t), map[string]string{}
	for _, routes := range commentedRoutes(files) {
		for _, r := range routes {
			described[r.pattern] += r.text
		}
	}
	lists := map[string]ast.Node{}
	for _, file := range files {
		for n := range ast.Preorder(file) {
			if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == 1 {
				lists[v.Names[0].Name] = v.Values[0]
			}
		}
	}
	checked := 0
	for name, file := range files {
		if name == "placement.go" { // only package placement calls those routes
			continue
		}
		for n := range ast.Preorder(file) {
			pattern, operation := registration(name, n)
			if pattern == "" {
				continue
			}
			checked++
			require.Contains(t, described, pattern, "%s registers this route", name)
			for _, parameter := range parameters(operation, lists) {
				require.Contains(t, described[pattern], parameter+"=", "%s takes this parameter", pattern)
			}
		}
	}
	require.GreaterOrEqual(t, checked, len(described), "the comments describe routes that this test can't find")
}

// registration returns the route that a node registers, as the comments write it, and the code that serves the route.
func registration(file string, n ast.Node) (pattern string, operation ast.Node) {
	switch n := n.(type) {
	case *ast.CallExpr:
		if len(n.Args) == 2 {
			pattern, operation = literal(n.Args[0]), n.Args[1]
		}
	case *ast.KeyValueExpr:
		pattern, operation = literal(n.Key), n.Value
		if _, isOperation := n.Value.(*ast.CompositeLit); isOperation && pattern != "" && file == "cluster_routes.go" {
			pattern = "POST /cluster/" + pattern
		}
	}
	if !routePattern.MatchString(pattern) {
		return "", nil
	}
	return strings.NewReplacer("{$}", "", "{name}", "NAME").Replace(pattern), operation
}

// parameters returns the strings of the lists in an operation. lists has the values of variables that it may name.
func parameters(operation ast.Node, lists map[string]ast.Node) (names []string) {
	for n := range ast.Preorder(operation) {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			if list, ok := n.Value.(*ast.Ident); ok && fmt.Sprint(n.Key) == "parameters" {
				names = append(names, parameters(lists[list.Name], nil)...)
			}
		case *ast.CompositeLit:
			if _, isList := n.Type.(*ast.ArrayType); isList {
				for _, element := range n.Elts {
					names = append(names, literal(element))
				}
			}
		}
	}
	return names
}

// literal returns the value of a string literal, or "" for any other expression.
func literal(x ast.Expr) (value string) {
	if l, ok := x.(*ast.BasicLit); ok {
		value, _ = strconv.Unquote(l.Value)
	}
	return value
}
