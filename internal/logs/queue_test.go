package logs

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestQueueCountsRepeatedLines(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out strings.Builder
		q := NewQueue(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 1000 {
			q.Logger().With("group", i).Warn("lost")
		}
		q.Logger().With("a", 1).WithGroup("b").Error("rare", "c", 2)
		q.Logger().Debug("unwanted")
		time.Sleep(window + 1)
		q.Logger().Warn("lost", "again", true)
		q.Close()

		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		require.Len(t, lines, burst+3)
		require.Contains(t, lines[1], "msg=lost group=1")
		require.Contains(t, lines[burst], "msg=rare a=1 b.c=2")
		require.Regexp(t, "WARN .* count=980 message=lost", lines[burst+1])
		require.Contains(t, lines[burst+2], "again=true")
	})
}

func TestQueueIsBoundedBehindABrokenHandler(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		thaw := make(chan struct{})
		q := NewQueue(slog.New(slog.NewTextHandler(writerFunc(func([]byte) (int, error) {
			<-thaw
			panic("broken")
		}), nil)))
		q.Logger().Info("first")
		synctest.Wait()
		for i := range 2 * maxQueued {
			q.Logger().Info(fmt.Sprint(i / burst))
		}
		require.Len(t, q.lines, maxQueued)
		require.Len(t, q.kinds, maxKinds+1)
		close(thaw)
		q.Close()
	})
}
