package launch

import (
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Build compiles the main package in dir, which may belong to any module, and returns the path of
// the program. The program is named after dir.
func Build(t testing.TB, dir string) string {
	t.Helper()
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), filepath.Base(dir))
	if runtime.GOOS == "windows" {
		program += ".exe"
	}
	Compile(t, dir, program, ".")
	return program
}

// Compile runs go build in dir, for a package or a list of files, and writes to the path program.
func Compile(t testing.TB, dir, program string, sources ...string) {
	t.Helper()
	// The linker is faster without debugging information.
	args := append([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", program}, sources...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v in %s: %v\n%s", cmd, dir, err, out)
	}
}
