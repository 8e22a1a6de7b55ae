package compat

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// TestLongAPI compares every package that a program could import from the last release with this checkout. The
// incompatible changes must be exactly those that breaks_test.go lists.
func TestLongAPI(t *testing.T) {
	long(t)
	old := lastRelease.source(t)
	var found []string
	for _, dir := range modules(t, old) {
		for _, change := range incompatible(t, old.path(dir), checkout(t).path(dir)) {
			change = strings.TrimPrefix(change, "- ")
			if dir != "." {
				change = dir + " " + change
			}
			found = append(found, change)
		}
	}
	permitted := slices.Concat(breaks, outsideThePromise)
	for _, change := range found {
		if !slices.Contains(permitted, change) {
			t.Errorf("%q can break a program of the last release: undo the change, or list it in breaks_test.go", change)
		}
	}
	for _, change := range permitted {
		if !slices.Contains(found, change) {
			t.Errorf("%q is not a change since the last release: remove it from breaks_test.go", change)
		}
	}
}

// modules returns the directories of the modules that are meant for users.
func modules(t *testing.T, s source) []string {
	dirs := []string{"."}
	for _, pattern := range []string{"contrib/*/go.mod", "examples/*/go.mod"} {
		files, err := fs.Glob(os.DirFS(string(s)), pattern)
		require.NoError(t, err)
		for _, f := range files {
			dirs = append(dirs, path.Dir(f))
		}
	}
	return dirs
}

// incompatible returns the changes between two versions of a module that can break an importer.
func incompatible(t *testing.T, oldDir, newDir string) []string {
	names := strings.Fields(output(t, oldDir, "go", "list", "-f", "{{.Name}}", "./..."))
	if !slices.ContainsFunc(names, func(name string) bool { return name != "main" }) {
		return nil
	}
	apibreaks := checkout(t).build(t, "tools/apibreaks")
	name := strings.TrimSpace(output(t, oldDir, "go", "list", "-m"))
	changes := lines(output(t, ".", apibreaks, oldDir, newDir))
	// No program can import a package main. TestLongSurface compares the flags, routes and JSON of those.
	for _, command := range strings.Fields(output(t, oldDir, "go", "list", "-f", `{{if eq .Name "main"}}{{.ImportPath}}{{end}}`, "./...")) {
		changes = slices.DeleteFunc(changes, func(c string) bool {
			return strings.HasPrefix(c, "- ."+strings.TrimPrefix(command, name)+".") && command != name
		})
	}
	return changes
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
}

func TestLongAPIFindsBreaks(t *testing.T) {
	long(t)
	version := func(public, internal string) string {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, fstest.MapFS{
			"go.mod":          {Data: []byte("module example.org/m\ngo 1.27.0\n")},
			"p/p.go":          {Data: []byte("package p\n" + public)},
			"cmd/main.go":     {Data: []byte("package main\nfunc main() {}\n" + internal)},
			"internal/q/q.go": {Data: []byte("package q\n" + internal)},
		}))
		return dir
	}
	require.ElementsMatch(t, []string{
		"- ./p.C: value changed from 1 to 2",
		"- ./p.F: removed",
		"- ./p.I.N: added",
		"- ./p.S: old is comparable, new is not",
	}, incompatible(t,
		version("const C = 1; func F() {}; type I interface{ M() }; type S struct{}", "var V int"),
		version("const C = 2; func G() {}; type I interface{ M(); N() }; type S struct{ b []int }", "")))
}
