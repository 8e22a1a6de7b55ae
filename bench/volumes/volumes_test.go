//go:build linux

package main

import (
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

func TestQueueKeepsEachLimit(t *testing.T) {
	for name, c := range map[string]struct{ writers, bytes, perSecond int }{
		"latency":           {1, 4 << 10, 1000},
		"latencies overlap": {2, 4 << 10, 2000},
		"operations":        {32, 4 << 10, 3000},
		"bytes":             {32, 256 << 10, 500},
	} {
		q := queue{limits: testbed.VolumeLimits{IOPS: 3000, MiB: 125, Latency: time.Millisecond}}
		nextWrite, done := make([]time.Duration, c.writers), 0
		for ; nextWrite[0] < 20*time.Second; slices.Sort(nextWrite) {
			nextWrite[0] += q.schedule(time.Unix(0, int64(nextWrite[0])), c.bytes)
			done++
		}
		require.InEpsilon(t, c.perSecond, done/20, 0.01, name)
	}
}

// A busy machine only makes the writes slower, so the test checks their minimum duration.
func TestMountedVolumeIsNoFasterThanItsLimits(t *testing.T) {
	needMounts(t)
	for name, c := range map[string]struct{ flag, blocks string }{
		"latency":    {"-latency=10ms", "bs=4k count=50"},
		"operations": {"-iops=100", "bs=4k count=50"},
		"bytes":      {"-mib=8", "bs=1M count=4"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			script := `began=$(date +%s%N); dd if=/dev/zero of="$0/1/file" oflag=direct status=none $1; echo $(($(date +%s%N) - began))`
			var out strings.Builder
			require.NoError(t, run(t.Context(), []string{"-n=1", "-size=16", c.flag, dir, "sh", "-ec", script, dir, c.blocks}, &out, &out))
			nanoseconds, err := strconv.ParseInt(strings.TrimSpace(out.String()), 10, 64)
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Duration(nanoseconds), time.Second/2-burst)
		})
	}
}

func TestFailuresLeaveNothingBehind(t *testing.T) {
	needMounts(t)
	dir := t.TempDir()
	require.EqualError(t, run(t.Context(), []string{"-size=16", dir, "false"}, io.Discard, io.Discard), "exit status 1")
	require.ErrorIs(t, run(t.Context(), []string{"-size=16", "-mkfs=false", dir, "true"}, io.Discard, io.Discard), errMount)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func needMounts(t *testing.T) {
	for _, name := range []string{"/dev/fuse", "/dev/loop-control"} {
		if _, err := os.Stat(name); err != nil || os.Geteuid() != 0 {
			t.Skip("volumes need root, and", name)
		}
	}
	for _, name := range []string{"losetup", "mkfs.ext4"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
}

func TestReportsGetTheGivenFlags(t *testing.T) {
	o, err := parseOptions([]string{"-size=5000", "-mkfs", "mkfs.xfs -q", "dir", "bench", "-peers"}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, ` -mkfs "mkfs.xfs -q" -size 5000`, o.flags)
}
