package logs

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"
)

const (
	// At most burst lines with the same message are logged in each window. When a process dies, thousands of groups
	// would otherwise log the same message.
	burst  = 20
	window = 10 * time.Second
	// maxKinds limits how many distinct messages are counted separately. All further messages share one limit.
	maxKinds = 256
)

// repeats counts the lines with one message in the current window.
type repeats struct {
	count int
	// level is the highest level among those lines.
	level slog.Level
	// to gets the line that reports the count.
	to  slog.Handler
	end *time.Timer
}

// Limited returns a logger like l for the members of a Host. Its callers never wait, and lines that repeat a message too
// often are counted instead of logged. If l has no Guard yet, the result has one of its own.
func Limited(l *slog.Logger) *slog.Logger {
	h := copyHandler(l)
	h.limited = true
	return slog.New(h)
}

// admit counts a line, and reports whether to log it. The caller must hold g.mu.
func (g *Guard) admit(r *slog.Record, to slog.Handler) bool {
	message := r.Message
	if g.repeats[message] == nil && len(g.repeats) >= maxKinds {
		message = "various"
	}
	k := g.repeats[message]
	if k == nil {
		k = &repeats{level: r.Level, to: to, end: time.AfterFunc(window, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.endWindow(message)
		})}
		if g.repeats == nil {
			g.repeats = map[string]*repeats{}
		}
		g.repeats[message] = k
	}
	k.count, k.level = k.count+1, max(k.level, r.Level)
	return k.count <= burst
}

// endWindow logs how many lines with a message were omitted, and resets their count. The caller must hold g.mu.
func (g *Guard) endWindow(message string) {
	k := g.repeats[message]
	if k == nil {
		return
	}
	k.end.Stop()
	delete(g.repeats, message)
	if k.count > burst {
		r := slog.NewRecord(time.Now(), k.level, "raft: omitted log lines that repeat a message", 0)
		r.Add("count", k.count-burst, "message", message)
		g.push(context.Background(), r, &guarded{root: k.to})
	}
}

// endWindows ends the windows of all messages. The caller must hold g.mu.
func (g *Guard) endWindows() {
	for _, message := range slices.Sorted(maps.Keys(g.repeats)) {
		g.endWindow(message)
	}
}
