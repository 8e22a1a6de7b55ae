package node_test

import (
	"context"
	"io"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
)

// This test changes a limit of the whole process, so it must not run in parallel with others.
func TestMemberWarnsBeforeMemoryRunsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		var snapshotBytes int
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&log, nil))
			o.StateMachine = &journal{saving: func(_ context.Context, w fsm.SnapshotWriter) error {
				_, err := w.Write(make([]byte, snapshotBytes))
				return err
			}}
		})
		n := c.leader()
		warns := func() bool {
			return slices.ContainsFunc(n.Health().Warnings, func(f node.Finding) bool { return f.Kind == "memory-low" })
		}
		writeFor := func(d time.Duration) {
			for range d / time.Second {
				time.Sleep(time.Second)
				_, err := n.Apply(t.Context(), []byte("x"))
				require.NoError(t, err)
			}
		}
		runtime.GC()
		var before runtime.MemStats
		runtime.ReadMemStats(&before)
		size := before.HeapAlloc + 16<<20
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(7 * (before.HeapAlloc + size) / 4)))
		writeFor(3 * time.Second)
		require.False(t, warns())

		state := make([]byte, size)
		runtime.GC()
		writeFor(3 * time.Second)
		require.False(t, warns(), "the member's state is too small to be what has grown")

		snapshotBytes = int(size / 5)
		_, err := n.Snapshot(t.Context())
		require.NoError(t, err)
		writeFor(10 * time.Second)
		require.Equal(t, 1, log.count("memory is running low"))
		require.True(t, warns())
		require.True(t, n.Health().OK(), "the member may still be restarted with a higher limit")
		runtime.KeepAlive(state)

		runtime.GC()
		c.eventually(func() bool { return !warns() })
	})
}

func TestMemberLogsItsProgressWhileItLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		var pause time.Duration
		c := newCluster(t, 1, func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&log, nil))
			o.StateMachine = &journal{
				saving: func(_ context.Context, w fsm.SnapshotWriter) error {
					_, err := w.Write(make([]byte, 2000))
					return err
				},
				restoring: func(r fsm.SnapshotReader) (err error) {
					for i := 0; i < 2 && err == nil; i++ {
						_, err = io.CopyN(io.Discard, r, 1000)
						time.Sleep(pause)
					}
					return err
				},
			}
		})
		_, err := c.leader().Apply(t.Context(), []byte("x"))
		require.NoError(t, err)
		_, err = c.leader().Snapshot(t.Context())
		require.NoError(t, err)
		c.stop("n1")
		c.start("n1")
		require.Zero(t, log.count("loading the state"), "a short load needs no line")

		c.stop("n1")
		pause = 2500 * time.Millisecond
		c.start("n1")
		require.Equal(t, 2, log.count("loading the state from a snapshot"))
		require.Equal(t, 1, log.count(" read=1000 "))
		require.Equal(t, 1, log.count(" read=2000 "))
		require.Equal(t, 1, log.count("loading the state has ended"))
	})
}
