package check

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests use the two replace lines of docs/migrate/FROM_HASHICORP.md, which give the layer the import path of hashicorp/raft.

const (
	theirPath    = "github.com/hashicorp/raft"
	upstreamPath = "github.com/jraft-go/jraft/contrib/hashicorp/upstream"
)

func TestLongScenariosPassWithTheReplaceLines(t *testing.T) {
	needLong(t)
	layer := must(filepath.Abs(".."))
	// These tests examine source files with the go command, and are the same in both builds.
	const aboutSources = "^Test(GeneratedFiles|EveryNameExists|FilesNameTheirLanguageVersion)$"
	testReplaced(t, layer, scenarios(t, layer), "-skip", aboutSources)
}

func needLong(t *testing.T) {
	if os.Getenv("JRAFT_LONG") == "" {
		t.Skip("a long test: set JRAFT_LONG=1")
	}
}

// scenarios returns the files of an overlay for the layer's tests. In them, the original library has the path that the second
// replace line gives it.
func scenarios(t *testing.T, layer string) map[string]string {
	dir, overlay := t.TempDir(), map[string]string{}
	for _, name := range must(filepath.Glob(filepath.Join(layer, "*_test.go"))) {
		source := strings.Replace(string(must(os.ReadFile(name))), `hraft "`+theirPath+`"`, `hraft "`+upstreamPath+`"`, 1)
		overlay[name] = filepath.Join(dir, filepath.Base(name))
		// The constraint sets the language version, as it does in the layer's other files.
		require.NoError(t, os.WriteFile(overlay[name], []byte("//go:build go1.27\n\n//line "+name+":1\n"+source), 0o600))
	}
	overlay[filepath.Join(layer, "core_test.go")] = "" // it imports an internal package of the library
	return overlay
}

// testReplaced runs the layer's tests in a new module that has the layer in the place of hashicorp/raft.
func testReplaced(t *testing.T, layer string, overlay map[string]string, flags ...string) {
	dir := t.TempDir()
	module := fmt.Sprintf(`module program
go 1.27.0
require %[1]s v1.7.3
replace %[1]s => %[3]q
replace %[2]s => %[1]s v1.7.3
replace github.com/jraft-go/jraft => %[4]q
`, theirPath, upstreamPath, layer, must(filepath.Abs("../../..")))
	for name, content := range map[string][]byte{
		"go.mod": []byte(module), "go.sum": must(os.ReadFile("../go.sum")),
		"overlay.json": must(json.Marshal(map[string]map[string]string{"Replace": overlay})),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	cmd := exec.Command("go", append([]string{"test", "-mod=mod", "-count=1", "-vet=off", "-overlay=overlay.json", theirPath}, flags...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NotContains(t, string(out), "no tests to run")
}
