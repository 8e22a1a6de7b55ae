package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// output runs the tool, which must succeed and leave nothing in its directory.
func output(t *testing.T, args ...string) string {
	var out strings.Builder
	dir := t.TempDir()
	require.NoError(t, run(append(args, "-dir", dir), nil, &out, io.Discard), &out)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
	return out.String()
}

var quickServers = []string{
	"-servers", "-cells", "128x4,k128x4,r4", "-keys", "100", "-rounds", "1", "-time", "100ms",
	"-warm", "20ms",
}

// The run fails if a request fails, and unless all servers have applied what was acknowledged.
func TestServiceIsMeasuredWithoutEtcd(t *testing.T) {
	out := output(t, append(quickServers, "-etcd", filepath.Join(t.TempDir(), "etcd"))...)
	require.Contains(t, out, "`etcd-server` was skipped: ")
	require.Contains(t, out, "| service-client | service-atomic | service | service-h2 | service-empty |\n")
	require.Regexp(t, `\| read x 4( \| [1-9][\d,]*){5} \|\n`, out)
	for _, row := range []string{"128 B x 4", "keyed write 128 B x 4", "read x 4"} {
		require.Regexp(t, `\| `+row+`( \| [1-9][\d,]*){2} \|`, out)
	}
}

func TestEtcdServersAreMeasured(t *testing.T) {
	if _, err := testbed.EtcdVersion("etcd"); err != nil {
		t.Skip(err)
	}
	out := output(t, append(quickServers, "-systems", "service,etcd-server", "-etcd", "etcd")...)
	require.Regexp(t, `\| read x 4 \| [\d,]+ \([\d.]+\) \| [1-9][\d,]* \|`, out)
	_, syncs, _ := strings.Cut(out, "Syncs")
	require.NotRegexp(t, `128 B x 4 .* 0\.000 `, syncs)
}

func TestAnElectionOrAFailedWriteFailsTheRun(t *testing.T) {
	require.ErrorContains(t, undisturbed(1, 0), "1 elections")
	require.ErrorContains(t, undisturbed(0, 2), "2 writes have failed")
}

func TestTheClientSustainsALoadThroughAKill(t *testing.T) {
	out := output(t, "-sustain", "-writes", "2000", "-cells", "k128x16")
	require.Regexp(t, `\| attempts that were retried \| [1-9]`, out)
	require.Contains(t, out, "| refused keys; failed writes | 0; 0 |\n")
}

func TestARefusedKeyOrAFailedWriteFailsTheRun(t *testing.T) {
	require.NoError(t, sustained(0, control.Attempts{Failed: 5}))
	require.ErrorContains(t, sustained(1, control.Attempts{}), "1 writes have failed")
	require.ErrorContains(t, sustained(0, control.Attempts{Failed: 2, RefusedKeys: 2}), "2 attempts found the table of keys full")
}

func TestInstallThroughKills(t *testing.T) {
	out := output(t, installCommand, "-size", "64MiB", "-limit", "24MiB", "-entries", "1000",
		"-time", "200ms")
	require.Contains(t, out, "install: 64 MiB fetched")
	require.Contains(t, out, "kill -9: n3 continues with ")
	require.Contains(t, out, "kill -9: complete after ")
}

func TestParseSize(t *testing.T) {
	n, err := parseSize("3MiB")
	require.NoError(t, err)
	require.Equal(t, int64(3<<20), n)
	_, err = parseSize("3MB")
	require.Error(t, err)
}
