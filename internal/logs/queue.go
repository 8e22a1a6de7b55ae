package logs

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// At most burst lines with the same message are logged in each window. When a process dies, thousands of groups
	// would otherwise log the same message.
	burst  = 20
	window = 10 * time.Second

	maxQueued = 4096 // limits the lines in the queue
	// maxKinds limits how many distinct log messages are rate-limited separately. All further messages share one limit.
	maxKinds = 256
)

// Queue passes log lines to a handler in a background goroutine, so that a slow handler never blocks the caller. The
// goroutine runs only while lines are queued. Lines that repeat a message too often are counted instead of logged.
type Queue struct {
	to slog.Handler
	// writingSince is when the current call of the handler began. It is nil between calls.
	writingSince atomic.Pointer[time.Time]

	mu    sync.Mutex
	lines []line
	kinds map[string]*kind
	// drained is closed when the background goroutine has written all queued lines, and exits. It is nil while that
	// goroutine is not running.
	drained chan struct{}
	closed  bool
}

type line struct {
	slog.Record
	from *queued
}

// kind is the rate limiter's state for one log message. It counts the lines that were logged and dropped in the current
// time window.
type kind struct {
	// level is the highest level at which the message has occurred in the current time window.
	level           slog.Level
	passed, omitted int
	end             *time.Timer
}

// NewQueue returns a queue in front of the logger.
func NewQueue(to *slog.Logger) *Queue { return &Queue{to: to.Handler(), kinds: map[string]*kind{}} }

// Logger returns a logger that writes to the queue.
func (q *Queue) Logger() *slog.Logger { return slog.New(&queued{queue: q}) }

func (q *Queue) add(r slog.Record, from *queued) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	k := q.kindOf(&r)
	k.level = max(k.level, r.Level)
	if k.passed < burst && q.push(line{r.Clone(), from}) {
		k.passed++
	} else {
		k.omitted++
	}
}

func (q *Queue) kindOf(r *slog.Record) *kind {
	message := r.Message
	if q.kinds[message] == nil && len(q.kinds) >= maxKinds {
		message = "various"
	}
	k := q.kinds[message]
	if k == nil {
		k = &kind{level: r.Level, end: time.AfterFunc(window, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.endWindow(message)
		})}
		q.kinds[message] = k
	}
	return k
}

// endWindow ends the rate-limiting period of a log message. It logs how many repetitions were dropped, and resets the
// counts.
func (q *Queue) endWindow(message string) {
	k := q.kinds[message]
	if k == nil {
		return
	}
	if k.omitted > 0 {
		r := slog.NewRecord(time.Now(), k.level, "raft: omitted log lines that repeat a message", 0)
		r.Add("count", k.omitted, "message", message)
		if !q.push(line{r, &queued{queue: q}}) && !q.closed {
			k.end.Reset(window)
			return
		}
	}
	k.end.Stop()
	delete(q.kinds, message)
}

// push queues a line if there is room for it.
func (q *Queue) push(l line) bool {
	if len(q.lines) >= maxQueued {
		return false
	}
	q.lines = append(q.lines, l)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.run()
	}
	return true
}

func (q *Queue) run() {
	for lines := q.take(); lines != nil; lines = q.take() {
		for i := range lines {
			q.writingSince.Store(new(time.Now()))
			lines[i].write()
			q.writingSince.Store(nil)
		}
	}
}

// take removes and returns all queued lines. If there are none, it marks the background goroutine as stopped, and that
// goroutine must exit.
func (q *Queue) take() (lines []line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, q.lines = q.lines, nil
	if lines == nil {
		close(q.drained)
		q.drained = nil
	}
	return lines
}

// write passes the line to its handler. It ignores an error or a panic, because there is nowhere to report it.
func (l *line) write() {
	defer func() { _ = recover() }()
	_ = l.from.handler().Handle(context.Background(), l.Record)
}

// Close waits until the handler has received all queued lines. Later lines are dropped.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	for message := range q.kinds {
		q.endWindow(message)
	}
	drained := q.drained
	q.mu.Unlock()
	if drained != nil {
		<-drained
	}
}

// queued is a slog.Handler that writes to a Queue. WithAttrs and WithGroup return a child handler, which stores the
// added attributes or group and points to its parent.
type queued struct {
	queue  *Queue
	parent *queued
	attrs  []slog.Attr
	group  string
}

func (h *queued) handler() slog.Handler {
	switch {
	case h.parent == nil:
		return h.queue.to
	case h.group != "":
		return h.parent.handler().WithGroup(h.group)
	}
	return h.parent.handler().WithAttrs(slices.Clone(h.attrs))
}

// Enabled implements slog.Handler.
func (h *queued) Enabled(ctx context.Context, l slog.Level) bool {
	return h.queue.to.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h *queued) Handle(_ context.Context, r slog.Record) error {
	h.queue.add(r, h)
	return nil
}

// WithAttrs implements slog.Handler.
func (h *queued) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &queued{queue: h.queue, parent: h, attrs: attrs}
}

// WithGroup implements slog.Handler.
func (h *queued) WithGroup(name string) slog.Handler {
	return &queued{queue: h.queue, parent: h, group: name}
}
