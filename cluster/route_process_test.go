package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

func endless(depth int) int {
	if depth < 0 {
		return 0
	}
	return endless(depth+1) + 1
}

// Three real processes have the replicas, and the test's own process asks.
func TestLongQueryOverflowsTheStack(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("takes long; set JRAFT_LONG=1")
	}
	app, get := withQuery(func(_ *tally, depth int) (int, error) { return endless(depth), nil })
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	start := func(id, addr, dir string, seeds []string) *Cluster {
		silent := slog.New(slog.DiscardHandler)
		tr, err := tcptransport.Listen(addr, tcptransport.WithLogger(silent))
		require.NoError(t, err)
		t.Cleanup(func() { _ = tr.Close() })
		h := node.HostOptions{ID: raft.PeerID(id), Dir: dir, Transport: tr, Logger: silent}
		c, err := Start(ctx, h, app, Options{Seeds: seeds, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Stop(context.Background()) })
		return c
	}
	if child := strings.Split(os.Getenv("JRAFT_CHILD"), "\n"); len(child) > 1 {
		debug.SetMaxStack(32 << 20)
		c := start(child[0], child[1], child[2], child[3:])
		require.NoError(t, c.propose(ctx, directory.Command{Pause: new(true)}))
		require.NoError(t, c.Create(ctx, "acme"))
		fmt.Println("created")
		<-ctx.Done()
		return
	}

	seeds := launch.Addrs(t, 3)
	var children []*launch.Process
	for i, addr := range seeds {
		id := fmt.Sprint("n", i+1)
		child := "JRAFT_CHILD=" + strings.Join(append([]string{id, addr, t.TempDir()}, seeds...), "\n")
		children = append(children, launch.Start(t, id, launch.Rerun(t, child)))
	}
	for _, p := range children {
		p.AwaitLog("created")
	}
	g := start("n4", "127.0.0.1:0", t.TempDir(), seeds).Group("acme")
	answers := func() error { _, err := get.Do(ctx, g, -1); return err }
	launch.Await(t, "the group answers", answers)

	_, err := get.Do(ctx, g, 0)
	require.ErrorContains(t, err, "not passed on")
	require.NoError(t, answers())
	overflowed := slices.DeleteFunc(children,
		func(p *launch.Process) bool { return !strings.Contains(p.Log(), "stack overflow") })
	require.Len(t, overflowed, 1)
	require.Error(t, overflowed[0].Wait())
}
