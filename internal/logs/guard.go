package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxWait is how long a caller waits for its line. A write to a file or a terminal takes far less, and an
	// ordinary election timeout far more.
	maxWait = 50 * time.Millisecond
	// waitSteps divides that wait. A pause of the whole process uses up only one step, so it is not taken for a stall.
	waitSteps = 5
	// blockedAfter is how long a handler must finish no line to count as blocked. It then gets a warning in the health
	// report, and [Guard.Close] gives up on it.
	blockedAfter = 2 * time.Second
	// maxQueued limits the lines that wait for the handler.
	maxQueued = 4096
)

// Guard keeps a handler that blocks from blocking the code that logs. It queues the lines, and passes them to the
// handler one at a time, on another goroutine. An idle Guard has no goroutine.
//
// A caller waits until its line is written. If that takes too long, a stall begins, and no caller waits until the queue
// is empty again. Lines that don't fit into the queue are counted, and one line reports their number.
//
// The methods may be called concurrently. A nil Guard does nothing.
type Guard struct {
	// electionTimeout is nil unless a member's loop logs through the Guard.
	electionTimeout func() time.Duration

	mu sync.Mutex
	// lines is the queue. The handler is writing its first line.
	lines []line
	// writingSince is when the handler got lines[0].
	writingSince time.Time
	stalled      bool
	closed       bool
	// lost counts the dropped lines that no line has reported yet. The first loss queues that report.
	lost int
	// repeats has the counts of [Limited], by message.
	repeats map[string]*repeats
}

type line struct {
	write func()
	// done is closed when the line has been written or dropped.
	done chan struct{}
}

// KeepBelow shortens the callers' wait where that is needed to keep it far below the election timeout. Call it before the
// first line is logged.
func (g *Guard) KeepBelow(electionTimeout func() time.Duration) {
	if g != nil {
		g.electionTimeout = electionTimeout
	}
}

// add queues a line of h. It returns the channel for which the caller should wait, or nil.
func (g *Guard) add(ctx context.Context, r slog.Record, h *guarded) (done <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if (g.closed && !h.lasting) || (h.limited && !g.admit(&r, h.root)) {
		return nil
	}
	done = g.push(ctx, r.Clone(), h)
	if g.stalled || h.limited {
		return nil
	}
	return done
}

// push queues a line, and returns its channel done. If the queue is full, push counts the line as lost, and returns
// nil. The caller must hold g.mu.
func (g *Guard) push(ctx context.Context, r slog.Record, h *guarded) <-chan struct{} {
	if len(g.lines) <= maxQueued {
		return g.enqueue(func() { h.write(ctx, r) })
	}
	if g.lost == 0 {
		// The handler accepts the level of the lost line, but may not accept a lower one.
		g.enqueue(func() { h.write(context.Background(), g.takeLosses(max(r.Level, slog.LevelWarn))) })
	}
	g.lost++
	return nil
}

func (g *Guard) enqueue(write func()) <-chan struct{} {
	l := line{write, make(chan struct{})}
	g.lines = append(g.lines, l)
	if len(g.lines) == 1 {
		g.writeFirst()
	}
	return l.done
}

// takeLosses returns the line that reports the lost lines, and resets their count.
func (g *Guard) takeLosses(level slog.Level) slog.Record {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := slog.NewRecord(time.Now(), level, "raft: log lines were lost, because the logger was blocked or too slow", 0)
	r.Add("count", g.lost)
	g.lost = 0
	return r
}

// writeFirst passes the first line to the handler. Each line gets a new goroutine, because a handler can end its
// goroutine, as it does when it calls t.Fatal. The caller must hold g.mu.
func (g *Guard) writeFirst() {
	g.writingSince = time.Now()
	write := g.lines[0].write
	go func() {
		defer g.finishFirst()
		defer func() { _ = recover() }() // there is nowhere to report a logger's panic
		write()
	}()
}

// finishFirst removes the line from which the handler has returned, and goes on with the next.
func (g *Guard) finishFirst() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.lines[0].done)
	g.lines = g.lines[1:]
	if len(g.lines) == 0 {
		g.lines, g.stalled = nil, false
		return
	}
	g.writeFirst()
}

// await waits briefly for a line, and begins a stall if the line takes longer.
func (g *Guard) await(done <-chan struct{}) {
	wait := maxWait
	if g.electionTimeout != nil {
		wait = min(wait, g.electionTimeout()/5)
	}
	for range waitSteps {
		select {
		case <-done:
			return
		case <-time.After(wait / waitSteps):
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stalled = len(g.lines) > 0
}

// Blocked reports whether the handler has finished no line for two seconds, or is so slow that lines get lost.
func (g *Guard) Blocked() bool {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.lines) > 0 && (g.lost > 0 || time.Since(g.writingSince) >= blockedAfter)
}

// flush logs the counts of [Limited], and waits for the lines that are queued now, as long as the handler makes progress
// and ctx has not ended. It reports false if it has given up.
func (g *Guard) flush(ctx context.Context) bool {
	if g == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endWindows()
	if len(g.lines) == 0 {
		return true
	}
	last := g.lines[len(g.lines)-1].done
	for !isClosed(last) {
		patience := blockedAfter - time.Since(g.writingSince)
		if patience <= 0 || ctx.Err() != nil {
			return false
		}
		g.mu.Unlock()
		select {
		case <-last:
		case <-time.After(patience):
		case <-ctx.Done():
		}
		g.mu.Lock()
	}
	return true
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Close waits for the queued lines, as long as the handler makes progress and ctx has not ended. It drops the rest, and
// all later lines except those of a [Lasting] logger. A call of the handler that is blocked keeps its goroutine until it
// returns. Close may be called more than once.
func (g *Guard) Close(ctx context.Context) {
	if g == nil {
		return
	}
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	if g.flush(ctx) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.lines) > 1 {
		for _, l := range g.lines[1:] {
			close(l.done)
		}
		g.lines, g.lost = []line{g.lines[0]}, 0
	}
}
