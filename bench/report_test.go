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

func TestTheComparisonCountsContextSwitches(t *testing.T) {
	one := cell{kindWrite, 128, 1}
	var all []measurement
	for round, n := range []float64{40, 90, 38} {
		all = append(all,
			measurement{Type: typeCell, Round: round, System: nameJraft, Cell: one, SwitchesPerOp: n},
			measurement{Type: typeCell, Round: round, System: nameEtcd, Cell: one, SwitchesPerOp: n - 2.5})
	}
	o := options{cells: []cell{one}, systems: []string{nameJraft, nameEtcd}}
	require.Contains(t, compare(o, all, circumstances{}).text,
		"Context switches of all members per operation:\n\n| bytes x clients | jraft | etcd |\n"+
			"|---|---|---|\n| 128 B x 1 | 40.00 | 37.50 |\n")
}
