package sim

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// mutantGuard is the variable of the environment that names the mutant to run.
const mutantGuard = "SIM_RUNS_A_MUTANT"

// source is a Go file.
type source struct {
	path, text string
	syntax     *ast.File
}

func parse(t *testing.T, path, text string) source {
	syntax, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	require.NoError(t, err)
	return source{path, text, syntax}
}

// between returns a part of the text. Positions count from 1.
func (s source) between(from, to token.Pos) string { return s.text[from-1 : to-1] }

func (s source) of(n ast.Node) string { return s.between(n.Pos(), n.End()) }

// patch returns the mutant's file as it is, and with the defect.
func (m *mutant) patch(t *testing.T) (sound, broken source) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", filepath.FromSlash(m.file)))
	require.NoError(t, err)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	changed := string(text)
	for _, e := range m.edit {
		require.Equalf(t, 1, strings.Count(changed, e[0]), "%s: the text to change must occur once: %s",
			m.file, e[0])
		changed = strings.Replace(changed, e[0], e[1], 1)
	}
	return parse(t, path, string(text)), parse(t, path, changed)
}

// detours returns the statements that make the functions of sound act like those of broken, by the
// offset at which each belongs. It returns nil if the two differ in more than such bodies.
func detours(sound, broken source) map[int]string {
	if len(sound.syntax.Decls) != len(broken.syntax.Decls) {
		return nil
	}
	all := map[int]string{}
	for i, d := range broken.syntax.Decls {
		if broken.of(d) == sound.of(sound.syntax.Decls[i]) {
			continue
		}
		was, _ := sound.syntax.Decls[i].(*ast.FuncDecl)
		f, _ := d.(*ast.FuncDecl)
		if was == nil || f == nil || sound.of(was.Type) != broken.of(f.Type) || recovers(f) {
			return nil
		}
		all[int(was.Body.Lbrace)] = detour(broken, f)
	}
	return all
}

// recovers reports whether f itself calls recover, which would do nothing in a copy that f calls.
func recovers(f *ast.FuncDecl) (found bool) {
	ast.Inspect(f, func(n ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok && name.Name == "recover" {
			found = true
		}
		_, isLiteral := n.(*ast.FuncLit)
		return !isLiteral
	})
	return found
}

// detour returns a statement that calls a copy of the function, and returns.
func detour(s source, f *ast.FuncDecl) string {
	var params, args []string
	for _, p := range f.Type.Params.List {
		for _, name := range p.Names {
			if name.Name != "_" {
				params = append(params, name.Name+" "+strings.Replace(s.of(p.Type), "...", "[]", 1))
				args = append(args, name.Name)
			}
		}
	}
	call := fmt.Sprintf("func(%s)%s(%s)", strings.Join(params, ", "),
		s.between(f.Type.Params.End(), f.End()), strings.Join(args, ", "))
	if f.Type.Results == nil {
		return call + "; return"
	}
	return "return " + call
}

// plant builds the tests of the package in dir with the mutants in them, and returns for each
// mutant the program that has it. As many as possible share one, which must pass with the arguments
// of trial while they are switched off.
func plant(
	t *testing.T, dir string, list []mutant, trial ...string,
) map[string]func(*testing.T) string {
	programs := map[string]func(*testing.T) string{}
	files, inserts := map[string]string{}, map[string]map[int]string{}
	var shared string
	for _, m := range list {
		sound, broken := m.patch(t)
		statements := detours(sound, broken)
		if statements == nil {
			programs[m.name] = func(t *testing.T) string {
				return build(t, dir, map[string]string{broken.path: broken.text})
			}
			continue
		}
		programs[m.name] = func(*testing.T) string { return shared }
		if inserts[sound.path] == nil {
			files[sound.path], inserts[sound.path] = sound.text, map[int]string{}
			files[filepath.Join(filepath.Dir(sound.path), "planted.go")] = fmt.Sprintf(
				`package %s; import "os"; var planted = os.Getenv(%q)`, sound.syntax.Name, mutantGuard)
		}
		for at, statement := range statements {
			inserts[sound.path][at] += fmt.Sprintf("if planted == %q { %s };", m.name, statement)
		}
	}
	for path, texts := range inserts {
		for _, at := range slices.Backward(slices.Sorted(maps.Keys(texts))) {
			files[path] = files[path][:at] + texts[at] + files[path][at:]
		}
	}
	if len(files) > 0 {
		shared = build(t, dir, files)
		out, err := runPlanted(shared, "none", trial...)
		require.NoError(t, err, "defects that are switched off must do nothing:\n%s", out)
	}
	return programs
}

// runPlanted runs a program of plant with one mutant switched on.
func runPlanted(program, name string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), mutantGuard+"="+name)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// build compiles a package's tests with these texts in place of the files.
func build(t *testing.T, pkg string, files map[string]string) (program string) {
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range files {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), "-", filepath.Base(path)))
		require.NoError(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	config, err := json.Marshal(struct{ Replace map[string]string }{replace})
	require.NoError(t, err)
	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "test.exe")
	require.NoError(t, os.WriteFile(overlay, config, 0o600))
	// The package may belong to another module, so the go command runs in the package's directory.
	out, err := exec.Command("go", "-C", pkg, "test", "-c", "-o", program, "-overlay", overlay, "-vet=off",
		"-ldflags=-s").CombinedOutput()
	require.NoError(t, err, "a mutant does not compile:\n%s", out)
	return program
}

// TestMutantsFit checks that the text of each mutant occurs in the code, so that the tables can't
// become stale.
func TestMutantsFit(t *testing.T) {
	named := map[string]bool{}
	for _, m := range mutantsOfAllSuites() {
		require.False(t, named[m.name], "two mutants are called %q", m.name)
		named[m.name] = true
		t.Run(m.name, func(t *testing.T) { m.patch(t) })
	}
}
