package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

func TestEachSectionIsWrittenToOnePage(t *testing.T) {
	docs := documents(t)
	for _, page := range resultPages {
		text, err := os.ReadFile(filepath.Join("../docs", page))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(docs, page), text, 0o644))
	}
	for _, name := range []string{
		"peers", "volumes", "slow", "servers", "sustain", "groups", "regions", "forwarding", "latency", "refill", "compression",
		"recovery", "recovery-volumes",
	} {
		require.NoError(t, section{name: name, text: "new\n"}.write(docs))
		var all string
		for _, page := range resultPages {
			text, err := os.ReadFile(filepath.Join(docs, page))
			require.NoError(t, err)
			all += string(text)
		}
		require.Contains(t, all, "<!-- "+name+" -->\nnew\n<!-- /"+name+" -->")
		require.Equal(t, 1, strings.Count(all, "<!-- "+name+" -->"), name)
	}
	require.ErrorContains(t, section{name: "unknown"}.write(docs), "<!-- /unknown -->")
}

func TestTheComparisonCountsContextSwitches(t *testing.T) {
	one := workload.Writes(128, 1)
	var all []measurement
	for round, n := range []float64{40, 90, 38} {
		all = append(all,
			measurement{Type: typeCell, Round: round, System: systems.NameJraft, Cell: one, SwitchesPerOp: n},
			measurement{Type: typeCell, Round: round, System: systems.NameEtcd, Cell: one, SwitchesPerOp: n - 2.5})
	}
	o := options{cells: []workload.Cell{one}, systems: []string{systems.NameJraft, systems.NameEtcd}}
	require.Contains(t, compare(o, all, circumstances{}).details,
		"Context switches of all members per operation:\n\n| bytes x clients | jraft | etcd |\n"+
			"|---|---|---|\n| 128 B x 1 | 40.00 | 37.50 |\n")
}

func TestAPublishedRatioAgreesWithItsFigures(t *testing.T) {
	one := workload.Writes(128, 1)
	o := options{cells: []workload.Cell{one}, systems: []string{systems.NameTCP, systems.NameEtcd}}
	var all []measurement
	// The median of these rounds' ratios is 1.5.
	for round, rates := range [][]float64{{900, 600}, {1500, 1000}, {800, 2000}} {
		for i, rate := range rates {
			all = append(all, measurement{
				Type: typeCell, Round: round, System: o.systems[i], Cell: one, Sample: workload.Sample{OpsPerSecond: rate, P99: 2500},
			})
		}
	}
	require.Contains(t, compare(o, all, circumstances{}).text, "| 128 B x 1 | 900 (2.5) | 1,000 (2.5) | 0.90 |\n")
}
