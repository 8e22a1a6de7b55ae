package main

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// documents makes directories like docs and bench, and returns the former.
func documents(t *testing.T) string {
	root := t.TempDir()
	for page, text := range map[string]string{
		"docs/PERFORMANCE.md": "above\n<!-- peers -->\nold\n<!-- /peers -->\nbetween\n" +
			"<!-- regions -->\n<!-- /regions -->\nbelow\n",
		"bench/RESULTS.md": "<!-- latency -->\n<!-- /latency -->\n",
	} {
		file := filepath.Join(root, page)
		require.NoError(t, os.Mkdir(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}
	return filepath.Join(root, "docs")
}

func requirePicture(t *testing.T, file string, texts ...string) {
	picture, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, text := range texts {
		require.Contains(t, string(picture), text)
	}
	for d := xml.NewDecoder(bytes.NewReader(picture)); ; {
		_, err := d.Token()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
	}
}

// The run fails unless all members of each library have applied what was acknowledged.
func TestEveryLibraryReplicates(t *testing.T) {
	docs, lines := documents(t), filepath.Join(t.TempDir(), "lines")
	require.NoError(t, run([]string{
		"-peers", "-cells", "128x1,1024x16,r1,f128x4,fr4,a128x16,o128x16", "-baseline", os.Args[0],
		"-rounds", "1", "-time", "200ms", "-warm", "50ms",
		"-dir", t.TempDir(), "-json", lines, "-write", docs,
	}, strings.NewReader(""), io.Discard, io.Discard))

	all, err := readLines(lines)
	require.NoError(t, err)
	require.Len(t, keys(all), 10+8+9+6+6+5+3, "the systems that serve each cell")
	for _, m := range only(all, func(m measurement) bool { return m.Type == typeCell }) {
		require.Positive(t, m.OpsPerSecond, m.System)
		require.True(t, m.SyncsPerOp > 0 || m.Cell.OnlyReads(), m.System)
	}
	text, err := os.ReadFile(filepath.Join(docs, "PERFORMANCE.md"))
	require.NoError(t, err)
	require.Regexp(t, `(?s)^above\n<!-- peers -->\nMeasured .*\| 1 KiB x 16 \|.*`+
		`<!-- /peers -->\nbetween\n.*\nbelow\n$`, string(text))
	require.NotContains(t, string(text), "old")
	require.NotContains(t, string(text), "Heap")
}

func TestLatenciesAreShownBeforeAndAfter(t *testing.T) {
	docs, before := documents(t), filepath.Join(t.TempDir(), "before")
	args := []string{"-timeline", "-time", "300ms", "-warm", "50ms", "-dir", t.TempDir()}
	for _, more := range [][]string{{"-json", before}, {"-before", before, "-write", docs}} {
		require.NoError(t, run(append(args, more...), strings.NewReader(""), io.Discard, io.Discard))
	}
	all, err := readLines(before)
	require.NoError(t, err)
	slots := all[len(all)-1].Timeline
	require.NotEmpty(t, slots)
	require.LessOrEqual(t, len(slots), 3)
	for _, s := range slots {
		require.Positive(t, s.P50)
		require.GreaterOrEqual(t, s.Max, s.P50)
	}
	requirePicture(t, filepath.Join(docs, "../bench/images/latency.svg"), "before: jraft", "after: jraft")
}

func TestATimelineWithAnElectionIsNotRepeated(t *testing.T) {
	for timeline, want := range map[bool]error{false: nil, true: systems.ErrNotLeader} {
		// The answers to state, load, usage, measure, usage and state. Only the last one denies.
		const leads = `{"leads":true}`
		script := strings.Repeat(leads, 5) + "{}" + strings.Repeat(leads, 7)
		c := &cluster{system: systems.NameJraft, members: []*process{{
			requests: json.NewEncoder(io.Discard), answers: json.NewDecoder(strings.NewReader(script)),
		}}}
		_, err := c.run(workload.Writes(128, 64), options{timeline: timeline})
		require.ErrorIs(t, err, want)
	}
}

func TestLatenciesOfManyRoundsHideNoPause(t *testing.T) {
	round := func(system string, longest ...float64) measurement {
		m := measurement{Type: typeCell, System: system, Cell: workload.Writes(128, 64),
			Sample: workload.Sample{P50: 1500}}
		for i, ms := range longest {
			m.Timeline = append(m.Timeline, workload.Slot{Seconds: float64(i) / 10, P50: 1500, Max: ms * 1000})
		}
		return m
	}
	all := []measurement{
		round(systems.NameJraft, 20, 30), round(systems.NameBaseline, 80, 90),
		round(systems.NameJraft, 210, 51, 50), round(systems.NameJraft, 9),
	}
	s, err := latencies("", all, circumstances{idle: 1})
	require.NoError(t, err)
	require.Contains(t, s.text, "| jraft, 128 B x 64 | 1.50 | 2 | 30 | 9, 30, 210 |\n"+
		"| baseline, 128 B x 64 | 1.50 | 2 | 90 | 90 |\n")
	require.Equal(t, series{"jraft, 128 B x 64: the worst of 3 rounds", all[2].Timeline},
		roundsIn(all, "")[0].worst())
}

func TestMembersMustHaveAppliedTheSameCommands(t *testing.T) {
	state := func(written, unknown uint64, commands ...string) control.Answer {
		var d control.Digest
		for _, c := range commands {
			d.Add([]byte(c))
		}
		return control.Answer{Written: written, Unknown: unknown, Digest: &d}
	}
	ab := state(0, 0, "a", "b")
	for _, good := range [][]control.Answer{
		{state(2, 0, "a", "b"), ab, ab},
		{state(1, 0, "a", "b"), ab, state(1, 0, "a", "b")}, // the leader has changed
		{state(1, 1, "a", "b"), ab, ab},
		{state(2, 1, "a", "b"), ab, ab},
	} {
		require.NoError(t, compareStates(good))
	}
	for name, bad := range map[string][]control.Answer{
		"another order": {state(2, 0, "a", "b"), ab, state(0, 0, "b", "a")},
		"one is late":   {state(2, 0, "a", "b"), ab, state(0, 0, "a")},
		"lost":          {state(3, 0, "a", "b"), ab, ab},
		"twice":         {state(1, 0, "a", "b"), ab, ab},
	} {
		require.ErrorContains(t, compareStates(bad), "members have applied", name)
	}
}

func TestTheReportSaysWhereOthersAreBetter(t *testing.T) {
	one := workload.Writes(128, 1)
	p := comparison{cells: []workload.Cell{one}, systems: []string{systems.NameJraft, systems.NameEtcd, systems.NameIdeal}}
	for system, ops := range map[string]float64{systems.NameJraft: 100, systems.NameEtcd: 150, systems.NameIdeal: 200} {
		p.all = append(p.all, measurement{Type: typeCell, System: system, Cell: one,
			Sample: workload.Sample{OpsPerSecond: ops, P50: 5, P99: 7}, CPUMillisPerOp: 1, HeapBytes: 9})
	}
	require.Equal(t, "\nWhere `jraft` loses:\n\n"+
		"- `etcd` has more operations per second: 128 B x 1 (1.50 x).\n", p.losses())
	p.systems = []string{systems.NameJraft, systems.NameIdeal}
	require.Contains(t, p.losses(), "no other library was better")
}
