package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSectionsGoIntoTheReadme(t *testing.T) {
	root := t.TempDir()
	for _, page := range []string{"docs/PERFORMANCE.md", "bench/README.md"} {
		text, err := os.ReadFile(filepath.Join("..", page))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(root, filepath.Dir(page)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, page), text, 0o644))
	}
	for _, name := range []string{"peers", "groups", "regions", "latency"} {
		s := section{name: name, text: "![new](images/" + name + ".svg)\n"}
		require.NoError(t, s.write(filepath.Join(root, "docs")))
		text, err := os.ReadFile(filepath.Join(root, "bench", "README.md"))
		require.NoError(t, err)
		require.Contains(t, string(text), " -->\n![new](../docs/images/"+name+".svg)\n<!-- /")
	}
}
