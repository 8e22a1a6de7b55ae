package calltime

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// minSlow is the least time after which a call counts as slow. The limit is a quarter of the election timeout if
	// that is more, because a long timeout is a sign of a slow network.
	minSlow = 250 * time.Millisecond
	// In each logWindow, a Host logs one line for each cause and culprit, and no more than maxLines in all.
	logWindow = 10 * time.Second
	maxLines  = 8
)

// Reporter logs and traces the calls of all groups of a Host. Its methods may be called concurrently.
type Reporter struct {
	// Epoch is the zero point of the Host's clock.
	Epoch time.Time

	// disk records the finished writes to the log.
	disk History

	mu sync.Mutex
	// logged holds the subjects of the lines in the window that ends at windowEnd.
	logged    map[subject]bool
	windowEnd time.Duration
	// unlogged counts the slow calls since the last line.
	unlogged int
}

// subject is what a line is about. Limiting each subject separately keeps a frequent cause from hiding a rare one.
type subject struct{ cause, culprit string }

// Member describes the member on which a call was made, at the call's end.
type Member struct {
	Group           raft.GroupID
	Log             *slog.Logger
	ElectionTimeout time.Duration
	// State records the uses of the member's state. It is nil if another process has served the call.
	State *History
	// LeaderChanged is when the member's role, term or leader last changed.
	LeaderChanged time.Duration
	// Installing is the last time at which the member was installing a snapshot, or 0.
	Installing time.Duration
	// Writing is when the oldest unfinished write to the log was queued. It is 0 or in the future if there is none.
	Writing time.Duration
}

// Now reads the Host's clock.
func (r *Reporter) Now() time.Duration { return time.Since(r.Epoch) }

// Wrote records that a write to the log has just ended.
func (r *Reporter) Wrote(took time.Duration) {
	if took >= longUse {
		now := r.Now()
		r.disk.End(r.disk.Begin(Use{Kind: ByLog, Span: Span{Begun: now - took}}), now)
	}
}

// End ends a call, and reports whether to pass it to Report. That is rare unless the caller traces.
func (r *Reporter) End(ctx context.Context, c *Call) bool {
	c.Ended = r.Now()
	return c.Length() >= minSlow || traceOf(ctx) != nil
}

// Report logs a call if it was slow, and passes it to the trace in ctx, if there is one. err is the call's error.
func (r *Reporter) Report(ctx context.Context, c *Call, m Member, err error) {
	state, disk := m.State.during(c.Span), r.disk.during(c.Span)
	if writing := (Span{m.Writing, c.Ended}); m.Writing != 0 && writing.Length() >= longUse {
		disk = append(disk, Use{Kind: ByLog, Span: writing})
	}
	c.findMethod(state)
	e := explain(c, &m, state, disk)
	if trace := traceOf(ctx); trace != nil {
		trace(ctx, Traced{Call: *c, Group: m.Group, HeldBy: e.heldBy, Err: err, At: time.Now()})
	}
	// The query of a plain state machine has no name, and is timed only for its trace.
	if c.IsQuery && c.Name == "" {
		return
	}
	expected := c.Starting && err == nil
	if c.Length() < max(minSlow, m.ElectionTimeout/4) || expected || !m.Log.Enabled(ctx, slog.LevelWarn) {
		return
	}
	about := subject{e.cause, e.heldBy}
	if e.cause == causeMethod {
		about.culprit = c.Name
	}
	if unlogged, ok := r.admit(about, c.Ended); ok {
		log(ctx, m.Log, c, e, e.hint(c, state), err, unlogged)
	}
}

// admit reports whether to log a slow call. If so, it also returns how many were left out since the last line.
func (r *Reporter) admit(about subject, now time.Duration) (unlogged int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now >= r.windowEnd {
		r.logged, r.windowEnd = map[subject]bool{}, now+logWindow
	}
	if r.logged[about] || len(r.logged) == maxLines {
		r.unlogged++
		return 0, false
	}
	r.logged[about] = true
	unlogged, r.unlogged = r.unlogged, 0
	return unlogged, true
}

func log(ctx context.Context, to *slog.Logger, c *Call, e explanation, hint string, err error, unlogged int) {
	round := func(d time.Duration) time.Duration { return d.Round(100 * time.Microsecond) }
	var line, times []slog.Attr
	add := func(known bool, a ...slog.Attr) {
		if known {
			line = append(line, a...)
		}
	}
	for p, s := range c.Phases() {
		times = append(times, slog.Duration(p.String(), round(s.Length())))
	}
	add(c.Name != "", slog.String("name", c.Name))
	add(c.Index != 0, slog.Uint64("index", uint64(c.Index)))
	line = append(line, slog.Duration("took", round(c.Length())), slog.String("cause", e.cause))
	add(e.heldBy != "", slog.String("held_by", e.heldBy), slog.Duration("held_for", round(e.heldFor)))
	add(c.Peer != "", slog.String("served_by", string(c.Peer)))
	line = append(line, slog.GroupAttrs("phase", times...))
	// Leave out the error's text, which may quote the call's argument.
	add(err != nil, slog.Bool("failed", true))
	add(unlogged > 0, slog.Int("unlogged", unlogged))
	add(hint != "", slog.String("hint", hint))
	message := "raft: slow command"
	if c.IsQuery {
		message = "raft: slow query"
	}
	to.LogAttrs(ctx, slog.LevelWarn, message, line...)
}
