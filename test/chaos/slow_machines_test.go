//go:build unix

package chaos

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

var soak = flag.Duration("soak", 0, "how long TestBusyMachineMovesNoLeader runs; it also enables TestStarvedLeaderHandsOver")

// handovers returns the lines in which the member has logged that it has handed over for being slow.
func (h *host) handovers() (lines []string) {
	log, err := os.ReadFile(h.settings.Dir + ".log")
	require.NoError(h.t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "has handed over to a faster one") {
			lines = append(lines, line)
		}
	}
	return lines
}

// SaveNow takes a snapshot.
func (m *Member) SaveNow(None, *None) error {
	_, err := m.node.Snapshot(context.Background())
	return err
}

// compile builds a part of the standard library again and again, each time with an empty cache, until ctx ends.
func compile(ctx context.Context, t *testing.T, dir string) {
	for cache := filepath.Join(dir, "cache"); ctx.Err() == nil; {
		cmd := exec.CommandContext(ctx, "go", "build", "net/http")
		cmd.Env = append(os.Environ(), "GOCACHE="+cache, "GOTMPDIR="+dir)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		out, err := cmd.CombinedOutput()
		if ctx.Err() != nil || !assert.NoError(t, err, "%s", out) || !assert.NoError(t, os.RemoveAll(cache)) {
			return
		}
	}
}

// Full load with snapshots, beside a compiler, makes no machine slower than another. The callers are on all members for
// half a minute, and then only on the leader.
func TestBusyMachineMovesNoLeader(t *testing.T) {
	if *soak == 0 {
		t.Skip("it needs the whole machine: run it with -soak 30m")
	}
	g := startWithDefaults(t)
	_, term := g.settledLeader()
	var compiler sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer compiler.Wait()
	defer stop()
	dir := t.TempDir()
	compiler.Go(func() { compile(ctx, t, dir) })

	served, snapshots := int64(0), map[raft.Index]bool{}
	for round, start := 0, time.Now(); time.Since(start) < *soak; round++ {
		var calls sync.WaitGroup
		flooded := make([]Flooded, len(g.hosts))
		for i, h := range g.hosts {
			if round/6%2 == 0 || h.status().Leader == h.settings.Self.ID {
				calls.Go(func() { assert.NoError(t, h.call("Flood", []int{128, 2 << 10}[round/3%2], &flooded[i])) })
			}
		}
		calls.Go(func() {
			if err := g.hosts[round%len(g.hosts)].call("SaveNow", None{}, &None{}); err != nil {
				t.Log("a snapshot has failed:", err)
			}
		})
		calls.Wait()
		for i, h := range g.hosts {
			served += flooded[i].Served
			snapshots[h.status().Snapshot] = true
			require.Empty(t, h.handovers(), "after %v; repeat with -soak %v", time.Since(start), *soak)
		}
	}
	delete(snapshots, 0)
	t.Logf("%d calls, %d snapshots, %d elections", served, len(snapshots), g.hosts[0].status().Term-term)
	require.Positive(t, served)
	require.NotEmpty(t, snapshots)
}

// The leader's process runs for a tenth of the time. This also proves that the test above would see a handover.
func TestStarvedLeaderHandsOver(t *testing.T) {
	if *soak == 0 {
		t.Skip("it depends on the machine: run it with -soak 1m")
	}
	leader, _ := startWithDefaults(t).settledLeader()
	start := time.Now()
	for len(leader.handovers()) == 0 {
		require.Less(t, time.Since(start), patience, "the leader does not hand over")
		leader.freeze()
		time.Sleep(90 * time.Millisecond)
		leader.thaw()
		time.Sleep(10 * time.Millisecond)
	}
	t.Logf("after %v: %s", time.Since(start), leader.handovers())
}
