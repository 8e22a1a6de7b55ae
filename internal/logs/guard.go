package logs

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// maxWait is how long a caller waits for the handler. A write to a file or a terminal takes far less, and an
	// ordinary election timeout far more.
	maxWait = 50 * time.Millisecond
	// waitSteps divides that wait. A pause of the whole process uses up only one step, so it is not taken for a stall.
	waitSteps = 5
	// blockedAfter is how long a handler must finish no line to count as blocked. It then gets a warning in the health
	// report, and [Guard.Close] gives up on it.
	blockedAfter = 2 * time.Second
	// maxBacklog limits the lines that a Guard queues during a stall.
	maxBacklog = maxQueued
)

// Guard keeps a handler that blocks from blocking the code that logs.
//
// A prompt handler sees almost no difference. Each line gets a goroutine of its own, for which the caller waits, so the
// line is written when the call returns, and a panic of the handler reaches the caller. An idle Guard has no goroutine.
//
// If the handler takes longer than the caller's wait, a stall begins. From then on no caller waits. Lines are queued,
// and written in order once the handler has returned. The stall ends when the queue is empty. Lines that don't fit into
// the queue are counted, and one line reports their number.
//
// WithAttrs and WithGroup are guarded too, because some handlers take the lock that they hold while they write. Enabled
// is not, because a disabled line must stay cheap.
//
// The methods may be called concurrently. A nil Guard does nothing.
type Guard struct {
	name string
	// electionTimeout is nil unless a member's loop logs through the Guard.
	electionTimeout func() time.Duration

	mu sync.Mutex
	// writers counts the goroutines that are in the handler. It is not 0 while stalled is set.
	writers int
	// progressAt is when the handler last finished a line, or got one after being idle.
	progressAt time.Time
	// finished counts the calls from which the handler has returned.
	finished uint64
	stalled  bool
	backlog  []*call
	// lost counts the lines that were dropped, and that no line has reported yet. The first loss adds that line to the
	// backlog.
	lost   int
	closed bool
	// idle is closed when the last writer ends. It is nil unless Close or Flush waits for that.
	idle chan struct{}
}

// call is one call of a handler.
type call struct {
	run func()
	// done is closed when the handler has returned. It is nil for a queued line, for which nobody waits.
	done chan struct{}
	// panicked is the value with which the handler has panicked, or nil. Read it only after done is closed.
	panicked any
}

// Guarded returns a logger that writes to l through a new Guard. The health report calls that logger by the name.
//
// If l already writes to a Guard or a [Queue], as it does for a store that a member has opened, Guarded returns l and a
// nil Guard. The owner of that Guard or Queue then closes it.
func Guarded(l *slog.Logger, name string) (*slog.Logger, *Guard) {
	switch l.Handler().(type) {
	case guarded, *queued:
		return l, nil
	}
	g := NewGuard(name)
	return g.Around(l), g
}

// NewGuard returns a Guard for a logger that the health report calls by the name.
func NewGuard(name string) *Guard { return &Guard{name: name} }

// Around returns a logger that writes to l through g.
func (g *Guard) Around(l *slog.Logger) *slog.Logger {
	if g == nil {
		return l
	}
	return slog.New(guarded{to: l.Handler(), guard: g})
}

// Lasting returns a logger like l that still writes after [Guard.Close], for an HTTP handler that outlives its member.
// If l has no Guard yet, the result has one of its own.
func Lasting(l *slog.Logger) *slog.Logger {
	l, _ = Guarded(l, "")
	h, ok := l.Handler().(guarded)
	if !ok {
		return l
	}
	h.lasting = true
	return slog.New(h)
}

// KeepBelow shortens the callers' wait where that is needed to keep it far below the election timeout. Call it before the
// first line is logged.
func (g *Guard) KeepBelow(electionTimeout func() time.Duration) {
	if g != nil {
		g.electionTimeout = electionTimeout
	}
}

// try runs f, which calls the handler, and reports whether f has returned within the caller's wait. During a stall it
// calls ifStalled instead, with g.mu held. After Close it calls neither, unless lasting is set.
func (g *Guard) try(lasting bool, f, ifStalled func()) bool {
	c := &call{run: f}
	return g.begin(c, lasting, ifStalled) && g.await(c)
}

func (g *Guard) begin(c *call, lasting bool, ifStalled func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.closed && !lasting:
		return false
	case g.stalled:
		ifStalled()
		return false
	}
	if g.writers == 0 {
		g.progressAt = time.Now()
	}
	g.writers++
	c.done = make(chan struct{})
	go g.write(c)
	return true
}

// queue adds the call of write to the backlog, or counts its line as lost. The caller must hold g.mu.
func (g *Guard) queue(write func(), h guarded, level slog.Level) {
	if len(g.backlog) < maxBacklog {
		g.backlog = append(g.backlog, &call{run: write})
		return
	}
	if g.lost == 0 {
		// The handler accepts the level of the lost line, but may not accept a lower one.
		r := slog.NewRecord(time.Now(), max(level, slog.LevelWarn),
			"raft: log lines were lost, because the logger was blocked or too slow", 0)
		g.backlog = append(g.backlog, &call{run: func() {
			r.Add("count", g.takeLost())
			h.write(context.Background(), r)
		}})
	}
	g.lost++
}

func (g *Guard) takeLost() (lost int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	lost, g.lost = g.lost, 0
	return lost
}

// await waits briefly for the handler, and begins a stall if the handler takes longer.
func (g *Guard) await(c *call) (done bool) {
	wait := maxWait
	if g.electionTimeout != nil {
		wait = min(wait, g.electionTimeout()/5)
	}
	step := time.NewTimer(wait / waitSteps)
	defer step.Stop()
	for left := waitSteps; left > 0; {
		select {
		case <-c.done:
			left = 0
		case <-step.C:
			left--
			step.Reset(wait / waitSteps)
		}
	}
	done = g.stallUnlessDone(c)
	if done && c.panicked != nil {
		panic(c.panicked)
	}
	return done
}

func (g *Guard) stallUnlessDone(c *call) (done bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-c.done:
		return true
	default:
		g.stalled = true
		return false
	}
}

// write calls the handler. The next line gets a new goroutine, because a handler can end this one, as it does
// when it calls t.Fatal.
func (g *Guard) write(c *call) {
	defer func() {
		c.panicked = recover()
		g.finish(c)
	}()
	c.run()
}

// finish records that the handler has returned from c. The last writer goes on with the backlog.
func (g *Guard) finish(c *call) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.progressAt = time.Now()
	g.finished++
	if c.done != nil {
		close(c.done)
	}
	if g.writers == 1 && len(g.backlog) > 0 {
		go g.writeOldest()
		return
	}
	g.endWriter()
}

// writeOldest writes the first line of the backlog, unless Close has dropped the backlog meanwhile.
func (g *Guard) writeOldest() {
	g.mu.Lock()
	if len(g.backlog) == 0 {
		g.endWriter()
		g.mu.Unlock()
		return
	}
	c := g.backlog[0]
	g.backlog = slices.Delete(g.backlog, 0, 1)
	g.mu.Unlock()
	g.write(c)
}

func (g *Guard) endWriter() {
	g.writers--
	if g.writers > 0 {
		return
	}
	g.stalled, g.backlog = false, nil
	if g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Flush waits for the lines that l has queued so far, as long as the handler makes progress. Call it before announcing a
// failure, because a program may then exit at once. Flush does nothing unless l writes to a Guard.
func Flush(l *slog.Logger) {
	h, ok := l.Handler().(guarded)
	if !ok {
		return
	}
	g := h.guard
	g.mu.Lock()
	upTo := g.finished + uint64(g.writers+len(g.backlog))
	g.mu.Unlock()
	g.drain(context.Background(), upTo)
}

// Close waits for the queued lines, as long as the handler makes progress and ctx has not ended. It drops the rest, and
// all later lines, so that no call of the handler begins afterwards. A call that is blocked keeps its goroutine until the
// handler returns. Close may be called more than once.
func (g *Guard) Close(ctx context.Context) {
	if g == nil {
		return
	}
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.drain(ctx, math.MaxUint64)

	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.backlog) > 0 {
		g.lost += len(g.backlog) - min(g.lost, 1) // the line that reports a loss does not count
	}
	g.backlog = nil
}

// drain waits until the handler is idle, is blocked, or has finished upTo calls in all, or until ctx ends.
func (g *Guard) drain(ctx context.Context, upTo uint64) {
	for ctx.Err() == nil {
		idle, left := g.patience(upTo)
		if left <= 0 {
			return
		}
		select {
		case <-idle:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
}

// patience returns how long drain may still wait for the handler's next progress, and a channel that is closed when all
// lines are written.
func (g *Guard) patience(upTo uint64) (idle <-chan struct{}, left time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.writers == 0 || g.finished >= upTo {
		return nil, 0
	}
	if g.idle == nil {
		g.idle = make(chan struct{})
	}
	return g.idle, blockedAfter - time.Since(g.progressAt)
}
