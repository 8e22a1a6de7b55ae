//go:build linux

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// TestMain makes the test's own binary the program of the members.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == memberCommand {
		main()
		return
	}
	os.Exit(m.Run())
}

// output runs a small benchmark, which must leave no data behind.
func output(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	dir := t.TempDir()
	quick := []string{"-records", "2500", "-clients", "4", "-rounds", "1", "-time", "200ms", "-dir", dir}
	err := run(t.Context(), append(quick, args...), &out, io.Discard)
	left, _ := filepath.Glob(filepath.Join(dir, "*", "*", "n1"))
	require.Empty(t, left)
	return out.String(), err
}

func TestTheServiceGoesThroughAllPhases(t *testing.T) {
	t.Parallel()
	profiles := t.TempDir()
	out, err := output(t, "-systems", "disk,memory", "-cap", "0", "-profiles", profiles)
	require.NoError(t, err, out)
	for _, system := range []string{nameDisk, nameMemory} {
		for _, p := range append(operations, loadPhase) {
			require.Regexp(t, `\| `+system+` \| `+p.name+` \| [\d.]+ s \| [\d,]+ ms \| 0 \| [1-9]\d* MB \| 0 \|`, out)
			require.FileExists(t, filepath.Join(profiles, system+"-"+p.id+"-n3.cpu"))
			require.FileExists(t, filepath.Join(profiles, system+"-"+p.id+"-n3.heap"))
		}
	}
	require.Regexp(t, `\| records that those reports read( \| [1-9][\d,]*){2} \|`, out)
	require.Regexp(t, `\| gets( \| [1-9][\d,]*){2} \| [\d.]+ \|\n`, out)
}

func TestGrowthHasARowForEachStep(t *testing.T) {
	t.Parallel()
	profiles := t.TempDir()
	out, err := output(t, "-systems", "disk", "-cap", "0", "-indexes", "-growth", "1500", "-profiles", profiles)
	require.NoError(t, err, out)
	require.Regexp(t, `load to 1,500 .* s of CPU.*\n.* load to 2,500 .*\n.* check .*\n$`, out)
	require.FileExists(t, filepath.Join(profiles, "disk-load2500-n1.cpu"))
}

func TestEtcdGoesThroughAllPhases(t *testing.T) {
	t.Parallel()
	if _, err := testbed.EtcdVersion("etcd"); err != nil {
		t.Skip(err)
	}
	out, err := output(t, "-systems", "etcd", "-etcdutl", filepath.Join(t.TempDir(), "missing"))
	require.NoError(t, err, out)
	require.Regexp(t, `\| etcd \| restore [| ]+ not measured`, out)
	require.Regexp(t, `\| etcd \| check \| [\d.]+ s `, out)
}

func TestAMemberThatExceedsTheCapFailsTheRun(t *testing.T) {
	t.Parallel()
	probe, err := newCgroup("", megabyte)
	if err != nil {
		t.Skip(err)
	}
	require.NoError(t, probe.remove())
	_, err = output(t, "-systems", "memory", "-capped", "memory", "-cap", "2")
	require.ErrorContains(t, err, "was killed, because it exceeded the cap")
}

func TestACapThatCannotBeEnforcedFailsTheRun(t *testing.T) {
	noCgroup := t.TempDir()
	out, err := output(t, "-cgroup", noCgroup)
	require.ErrorContains(t, err, "the cap on memory can't be enforced")
	require.Empty(t, out)
	left, _ := os.ReadDir(noCgroup)
	require.Empty(t, left)
}

func TestAnElectionFailsTheRun(t *testing.T) {
	var out strings.Builder
	g := &group{benchmark: &benchmark{out: &out}, name: nameDisk}
	g.printRow("refill", &observation{elections: 2}, nil)
	require.Contains(t, out.String(), " MB | 2 | ")
	require.Len(t, g.failures, 1)
	require.EqualError(t, g.failures[0], "disk, refill: there were 2 elections")
}

func TestTooLittleSpaceFailsTheRun(t *testing.T) {
	_, err := output(t, "-records", "1000000000000")
	require.ErrorContains(t, err, "the run needs about")
}
