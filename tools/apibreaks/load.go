package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	DepOnly                 bool
	Module                  *struct {
		Path    string
		Main    bool
		Replace *struct{ Version string }
	}
}

// isLocal reports whether the package belongs to the module, or to one that a replace line takes from a directory.
func (p *listed) isLocal() bool {
	return p.Module != nil && (p.Module.Main || (p.Module.Replace != nil && p.Module.Replace.Version == ""))
}

func list(dir string, args ...string) (all []listed, err error) {
	cmd := exec.Command("go", append([]string{"list", "-buildvcs=false", "-json=ImportPath,Dir,Export,GoFiles,DepOnly,Module"}, args...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w", dir, err)
	}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); {
		var p listed
		if err := packages.Decode(&p); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// module has the types of one version of a module. Local packages are checked from their source. All others come from
// the compiler, whose cache usually has them, because the versions share most dependencies.
type module struct {
	public   apidiff.Module
	files    *token.FileSet
	local    map[string]*types.Package
	compiled types.Importer
}

func load(dir string) (*module, error) {
	all, err := list(dir, "-deps", "./...")
	if err != nil {
		return nil, err
	}
	m := &module{files: token.NewFileSet(), local: map[string]*types.Package{}}
	if m.compiled, err = importCompiled(m.files, dir, all); err != nil {
		return nil, err
	}
	// Each package is listed after its dependencies.
	for _, p := range all {
		if !p.isLocal() {
			continue
		}
		if m.local[p.ImportPath], err = m.check(&p); err != nil {
			return nil, err
		}
		if !p.DepOnly && !slices.Contains(strings.Split(strings.TrimPrefix(p.ImportPath, p.Module.Path), "/"), "internal") {
			m.public.Path = p.Module.Path
			m.public.Packages = append(m.public.Packages, m.local[p.ImportPath])
		}
	}
	if len(m.public.Packages) == 0 {
		return nil, fmt.Errorf("%s has no packages to compare", dir)
	}
	return m, nil
}

// importCompiled returns an importer for those of the packages that are not local.
func importCompiled(files *token.FileSet, dir string, all []listed) (types.Importer, error) {
	args := []string{"-export", "unsafe"} // Without any package, go list would take the one in dir.
	for _, p := range all {
		if !p.isLocal() {
			args = append(args, p.ImportPath)
		}
	}
	compiled, err := list(dir, args...)
	exports := map[string]string{}
	for _, p := range compiled {
		exports[p.ImportPath] = p.Export
	}
	return importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }), err
}

func (m *module) check(p *listed) (*types.Package, error) {
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(m.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		syntax = append(syntax, f)
	}
	config := types.Config{Importer: m, IgnoreFuncBodies: true}
	return config.Check(p.ImportPath, m.files, syntax, nil)
}

// Import implements types.Importer.
func (m *module) Import(path string) (*types.Package, error) {
	if p := m.local[path]; p != nil {
		return p, nil
	}
	return m.compiled.Import(path)
}
