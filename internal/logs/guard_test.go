package logs

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// recorder is a handler that records each line when its call begins, and then calls a hook.
type recorder struct {
	hook func(context.Context, slog.Record)

	mu    sync.Mutex
	lines []string
}

func (r *recorder) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (r *recorder) WithAttrs([]slog.Attr) slog.Handler           { return r }
func (r *recorder) WithGroup(string) slog.Handler                { return r }

func (r *recorder) Handle(ctx context.Context, record slog.Record) error {
	line := record.Message
	for a := range record.Attrs {
		line += " " + a.String()
	}
	r.mu.Lock()
	r.lines = append(r.lines, line)
	r.mu.Unlock()
	r.hook(ctx, record)
	return nil
}

func (r *recorder) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.lines)
}

func guardedRecorder(hook func(context.Context, slog.Record)) (*slog.Logger, *Guard, *recorder) {
	r := &recorder{hook: hook}
	l, g := Guarded(slog.New(r))
	return l, g, r
}

func taking(d time.Duration) func(context.Context, slog.Record) {
	return func(context.Context, slog.Record) { time.Sleep(d) }
}

func blockedUntil(released chan struct{}) func(context.Context, slog.Record) {
	return func(context.Context, slog.Record) { <-released }
}

// logNumbers logs the numbers below n, and returns those lines.
func logNumbers(l *slog.Logger, n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprint(i))
		l.Info(lines[i])
	}
	return lines
}

func timed(f func()) time.Duration {
	begun := time.Now()
	f()
	return time.Since(begun)
}

func TestPromptHandlerEndsBeforeTheCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended sync.Map
		l, _, _ := guardedRecorder(func(_ context.Context, r slog.Record) {
			time.Sleep(time.Millisecond)
			ended.Store(r.Message, true)
		})
		var callers sync.WaitGroup
		for i := range 20 {
			callers.Go(func() {
				l.Info(fmt.Sprint(i))
				if _, ok := ended.Load(fmt.Sprint(i)); !ok {
					t.Errorf("line %d is not written yet", i)
				}
			})
		}
		callers.Wait()
	})
}

func TestHandlerGetsTheContextAndTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		var got []string
		l, g, _ := guardedRecorder(func(ctx context.Context, r slog.Record) {
			got = append(got, fmt.Sprint(ctx.Value(key{}), " ", r.Source().Function))
			time.Sleep(time.Second)
		})
		ctx := context.WithValue(t.Context(), key{}, "value")
		l.InfoContext(ctx, "direct")
		l.With("a", 1).WithGroup("g").InfoContext(ctx, "queued")
		g.Close(t.Context())

		here, _, _, _ := runtime.Caller(0)
		want := "value " + runtime.FuncForPC(here).Name()
		require.Equal(t, []string{want, want}, got)
	})
}

func TestCallerWaitsOnceForEachStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, r := guardedRecorder(taking(time.Second))
		var want []string
		for range 2 {
			require.Equal(t, maxWait, timed(func() { want = append(want, logNumbers(l, 10)...) }))
			time.Sleep(time.Minute)
			require.Equal(t, want, r.all())
		}
	})
}

func TestWaitStaysBelowAShortElectionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, _ := guardedRecorder(taking(time.Second))
		g.KeepBelow(func() time.Duration { return 50 * time.Millisecond })
		require.Equal(t, 10*time.Millisecond, timed(func() { l.Info("line") }))
		g.Close(t.Context())
	})
}

func TestLostLinesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan struct{})
		l, g, r := guardedRecorder(blockedUntil(released))
		kept := logNumbers(l, 1+maxQueued+7)[:1+maxQueued]
		require.True(t, g.Blocked())
		time.Sleep(time.Minute)
		require.True(t, g.Blocked())

		close(released)
		synctest.Wait()
		l.Info("later")
		require.Equal(t, append(kept, "raft: log lines were lost, because the logger was blocked or too slow count=7", "later"), r.all())
		require.False(t, g.Blocked())
	})
}

func TestShortStallIsNoBlockage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, _ := guardedRecorder(taking(time.Second))
		logNumbers(l, 10)
		time.Sleep(5 * time.Second)
		require.False(t, g.Blocked())
		g.Close(t.Context())
	})
}

func TestBlockedHandlerHoldsUpOnlyItsOwnGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan struct{})
		defer close(released)
		blocked, g, _ := guardedRecorder(blockedUntil(released))
		prompt, other, r := guardedRecorder(taking(0))
		blocked.Info("line")
		require.False(t, g.Blocked())
		time.Sleep(blockedAfter)
		require.True(t, g.Blocked())

		require.Zero(t, timed(func() { prompt.Info("line") }))
		require.Equal(t, []string{"line"}, r.all())
		require.False(t, other.Blocked())
	})
}

func TestCloseWaitsWhileTheHandlerMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, r := guardedRecorder(taking(time.Second))
		want := logNumbers(l, 30)
		require.Equal(t, 30*time.Second-maxWait, timed(func() { g.Close(t.Context()) }))
		l.Info("after Close")
		synctest.Wait()
		require.Equal(t, want, r.all())
	})
}

func TestCloseGivesUpOnABlockedHandler(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{time.Hour: blockedAfter - maxWait, time.Second: time.Second, 0: 0} {
		synctest.Test(t, func(t *testing.T) {
			released := make(chan struct{})
			l, g, r := guardedRecorder(blockedUntil(released))
			logNumbers(l, 2*maxQueued)
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			require.Equal(t, want, timed(func() { g.Close(ctx) }))

			close(released)
			synctest.Wait()
			require.Equal(t, []string{"0"}, r.all(), "no call begins after Close")
		})
	}
}

func TestFlushEndsAlthoughLinesKeepComing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, r := guardedRecorder(taking(time.Second))
		want := logNumbers(l, 5)
		time.AfterFunc(time.Second, func() { logNumbers(l, 100) })

		require.Equal(t, 5*time.Second-maxWait, timed(func() { Flush(l) }))

		require.Equal(t, want, r.all()[:5])
		g.Close(t.Context())
		require.Len(t, r.all(), 105)
	})
}

func TestOnlyLastingLinesAreWrittenAfterClose(t *testing.T) {
	for _, d := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l, g, r := guardedRecorder(taking(d))
			g.Close(t.Context())
			want := logNumbers(Lasting(l).With("a", 1), 3)
			l.Info("not lasting")
			Limited(l).Info("not lasting")
			time.Sleep(time.Minute)
			require.Equal(t, want, r.all())
		})
	}
}

// quietStore is a handler that logs only errors once it has an attribute.
type quietStore struct {
	*recorder
	level slog.Level
}

func (h quietStore) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }
func (h quietStore) WithAttrs([]slog.Attr) slog.Handler {
	return quietStore{h.recorder, slog.LevelError}
}

func TestAttributeMayRaiseTheLevel(t *testing.T) {
	r := &recorder{hook: taking(0)}
	l, g := Guarded(slog.New(quietStore{recorder: r}))
	l.With("part", "store").Info("unwanted")
	l.With("part", "store").Error("wanted")
	g.Close(t.Context())
	require.Equal(t, []string{"wanted"}, r.all())
}

func TestQueueOutlivesAHandlerThatEndsItsGoroutine(t *testing.T) {
	for _, end := range []func(){runtime.Goexit, func() { panic("late") }} {
		synctest.Test(t, func(t *testing.T) {
			l, g, r := guardedRecorder(func(context.Context, slog.Record) {
				time.Sleep(time.Second)
				end()
			})
			want := logNumbers(l, 3)
			g.Close(t.Context())
			require.Equal(t, want, r.all())
		})
	}
}

func TestHandlerMayLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *slog.Logger
		l, _, r := guardedRecorder(func(_ context.Context, r slog.Record) {
			if r.Message == "outer" {
				l.Info("inner")
			}
		})
		require.Equal(t, maxWait, timed(func() { l.Info("outer") }))
		synctest.Wait()
		require.Equal(t, []string{"outer", "inner"}, r.all())
	})
}

// lockedHandler blocks in WithAttrs and WithGroup, like a handler whose lock is held by a blocked write.
type lockedHandler struct {
	slog.Handler
	released chan struct{}
}

func (h lockedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	<-h.released
	return lockedHandler{h.Handler.WithAttrs(attrs), h.released}
}

func (h lockedHandler) WithGroup(name string) slog.Handler {
	<-h.released
	return lockedHandler{h.Handler.WithGroup(name), h.released}
}

func TestAttributesAreAddedOnceTheHandlerIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		released := make(chan struct{})
		l, g := Guarded(slog.New(lockedHandler{slog.NewTextHandler(&out, nil), released}))
		require.Equal(t, maxWait, timed(func() { l.With("a", 1).WithGroup("g").With("b", 2).Info("line", "c", 3) }))
		close(released)
		g.Close(t.Context())
		require.Contains(t, out.String(), "msg=line a=1 g.b=2 g.c=3\n")
	})
}

func TestLoggerIsGuardedOnlyOnce(t *testing.T) {
	inner, _, _ := guardedRecorder(taking(0))
	for _, l := range []*slog.Logger{inner.With("a", 1), Limited(inner).With("a", 1)} {
		same, g := Guarded(l)
		require.Same(t, l, same)
		require.Nil(t, g)
	}
}

func TestDisabledLineAllocatesNothing(t *testing.T) {
	l, _, r := guardedRecorder(taking(0))
	require.Zero(t, testing.AllocsPerRun(100, func() { l.Debug("line", "a", 1) }))
	require.Empty(t, r.all())
}
