package main

import (
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

var quickRecovery = []string{
	"-recovery", "-rounds", "1", "-state", "2MiB", "-entries", "2000", "-behind", "1000", "-time", "50ms", "-warm", "0",
}

func TestEveryLibraryRecoversInEveryWay(t *testing.T) {
	out := output(t, append(quickRecovery, "-systems", "jraft,etcd,hashicorp,dragonboat")...)

	require.Contains(t, out, "| operation | jraft | etcd, with our adapter | hashicorp | dragonboat |\n")
	const took, p99 = ` \d+\.\d\d s( \(\d+ MB/s\))?`, `; p99 [\d.]+ → [\d.]+ ms`
	for _, label := range []string{
		"restart a follower on 2,000 entries", "catch up on 1,000 entries", "save 2 MiB", "replace a member with 2 MiB",
	} {
		require.Regexp(t, regexp.QuoteMeta(label)+`, idle \|(`+took+` \|){4}\n`, out)
		require.Regexp(t, regexp.QuoteMeta(label)+`, busy \|(`+took+p99+` \|){4}\n`, out)
	}
	require.Regexp(t, `restart all on 2,000 entries, idle \|(`+took+` \|){4}\n`, out)
}

func TestOnlyASaveIsTimedJustAfterWrites(t *testing.T) {
	out := output(t, append(quickRecovery, "-systems", "jraft-tcp", "-loads", "stopped")...)

	require.Regexp(t, `\|---\|\n\| save 2 MiB, stopped \| [\d.]+ s \(\d+ MB/s\) \|\n($|[^|])`, out)
}

func TestRecoveryNoticesAMemberWithoutThePayload(t *testing.T) {
	o, err := parseOptions(append(quickRecovery, "-dir", t.TempDir()), io.Discard)
	require.NoError(t, err)
	c, err := startCluster(systems.NameJraft, o)
	require.NoError(t, err)
	defer func() { require.NoError(t, c.stop()) }()
	g := &recoveryGroup{cluster: c, o: o}
	g.leader, err = c.leader()
	require.NoError(t, err)
	require.NoError(t, g.prepareSave())
	require.NoError(t, g.verify())

	_, err = c.members[2].ask(control.Request{Op: control.OpGrow, Bytes: 1 << 20})
	require.NoError(t, err)

	require.ErrorIs(t, g.verify(), errWrongState)
}

func TestReportedCommandNamesTheBaselineByARelativePath(t *testing.T) {
	o, err := parseOptions([]string{"-recovery", "-baseline", filepath.Join(t.TempDir(), "bench-75656df")}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, "go run . -baseline ./bench-75656df -recovery", o.command)
}

func TestRecoveryTableHasMediansAndNamesFailures(t *testing.T) {
	o, err := parseOptions([]string{
		"-recovery", "-operations", "replace", "-loads", "busy", "-systems", "jraft-tcp", "-baseline", "older", "-state", "100MiB",
	}, io.Discard)
	require.NoError(t, err)
	r := &recoveryRun{o: o, failures: []string{"jraft-tcp: the leader has changed"}}
	for system, rounds := range map[string][]float64{systems.NameTCP: {9, 1, 2}, systems.NameBaselineTCP: {4, 4, 5}} {
		for _, seconds := range rounds {
			r.results = append(r.results, recoveryResult{
				recoveryStep: recoveryStep{opReplace, loadBusy}, System: system, recoveryTimes: recoveryTimes{seconds, seconds / 2},
				Before: workload.Sample{P99: 1500}, During: workload.Sample{P99: seconds * 1000},
			})
		}
	}

	require.Equal(t, `| operation | jraft-tcp | baseline-tcp |
|---|---|---|
| replace a member with 100 MiB, busy | 2.00 s (52 MB/s); p99 1.5 → 2.0 ms | 4.00 s (26 MB/s); p99 1.5 → 4.0 ms |
| of that, until the state is restored | 1.00 s (105 MB/s) | 2.00 s (52 MB/s) |
`, r.table(r.o.systems))
	s := r.section(circumstances{})
	require.NotContains(t, s.text, systems.NameBaselineTCP)
	require.Contains(t, s.details, r.table([]string{systems.NameBaselineTCP}))
	require.Contains(t, r.ratios(), "| replace a member with 100 MiB, busy | 2.00 |\n")
	require.Contains(t, r.notes(), "- jraft-tcp: the leader has changed\n")
}

func TestRecoveryKeepsOtherResultsWhenOneSystemFails(t *testing.T) {
	var out strings.Builder
	missing := filepath.Join(t.TempDir(), "missing")
	args := append(quickRecovery, "-operations", "save", "-loads", "idle", "-systems", "jraft", "-baseline", missing, "-dir", t.TempDir())

	err := run(args, nil, &out, io.Discard)

	require.ErrorContains(t, err, "failed 3 times")
	require.Regexp(t, `save 2 MiB, idle \| [\d.]+ s [^|]*\|\n`, out.String())
	require.Contains(t, out.String(), "save 2 MiB, idle | failed |\n")
	require.Equal(t, tries, strings.Count(out.String(), "\n- baseline: "))
}

func TestRecoveryRefusesUnmeasurableSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"-operations save,load":               `has "load"`,
		"-loads heavy":                        `has "heavy"`,
		"-state 512":                          "is no size",
		"-behind 0":                           "must be positive",
		"-cells r64":                          "one cell of writes",
		"-systems ideal":                      "has no snapshots",
		"-systems etcd -baseline older":       "-baseline needs",
		"-operations restart-all -loads busy": "needs -loads idle",
		"-refill":                             "at most one",
	} {
		_, err := parseOptions(append([]string{"-recovery"}, strings.Fields(flags)...), io.Discard)
		require.ErrorContains(t, err, want, flags)
	}
}
