package logs

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestQueueCountsRepeatedLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l, g := Guarded(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 1000 {
			Limited(l).With("group", i).Warn("lost")
		}
		Limited(l).With("a", 1).WithGroup("b").Error("rare", "c", 2)
		Limited(l).Debug("unwanted")
		time.Sleep(window + 1)
		Limited(l).Warn("lost", "again", true)
		g.Close(t.Context())

		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		require.Len(t, lines, burst+3)
		require.Contains(t, lines[1], "msg=lost group=1")
		require.Contains(t, lines[burst], "msg=rare a=1 b.c=2")
		require.Regexp(t, "WARN .* count=980 message=lost", lines[burst+1])
		require.Contains(t, lines[burst+2], "again=true")
	})
}

func TestQueueIsBoundedBehindABrokenHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		thaw := make(chan struct{})
		l, g := Guarded(slog.New(slog.NewTextHandler(writerFunc(func([]byte) (int, error) {
			<-thaw
			panic("broken")
		}), nil)))
		Limited(l).Info("first")
		synctest.Wait()
		for i := range 2 * maxQueued {
			Limited(l).Info(fmt.Sprint(i / burst))
		}
		require.Len(t, g.lines, maxQueued+2, "one line is being written, and one reports the loss")
		require.Len(t, g.repeats, maxKinds+1)
		close(thaw)
		g.Close(t.Context())
	})
}

func TestLimitedLoggerNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, r := guardedRecorder(taking(time.Second))
		require.Zero(t, timed(func() {
			for range burst + 3 {
				Limited(l).Info("line")
			}
			Flush(Limited(l))
		}))
		g.Close(t.Context())
		require.Equal(t, []string{"raft: omitted log lines that repeat a message count=3 message=line"}, r.all()[burst:])
	})
}
