package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMistakesOfOnePlatformAreFound(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":           {Data: []byte("module example.org/m\ngo 1.27.0\n")},
		"size.go":          {Data: []byte("package m\nfunc size() int { return 1 << 40 }")},
		"kill.go":          {Data: []byte("package m\nimport \"syscall\"\nvar _ = syscall.Kill")},
		"m_darwin_test.go": {Data: []byte("package m\nfunc _() { missing() }")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for platform, want := range map[string]string{
		"linux/arm64":   "",
		"linux/arm":     "overflows",
		"windows/amd64": "undefined: syscall.Kill",
		"darwin/arm64":  "undefined: missing",
	} {
		mistakes, err := check(dir, platform, "./...")
		got := strings.Join(mistakes, "\n")
		if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q and %v, want %q", platform, got, err, want)
		}
	}
}
