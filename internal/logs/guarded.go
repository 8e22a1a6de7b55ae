package logs

import (
	"context"
	"log/slog"
	"slices"
)

// Guarded returns a logger that writes to l through a new Guard.
//
// If l already has a Guard, as it does for a store that a member has opened, Guarded returns l and nil. The owner of that
// Guard then closes it.
func Guarded(l *slog.Logger) (*slog.Logger, *Guard) {
	if GuardOf(l) != nil {
		return l, nil
	}
	g := new(Guard)
	return g.Around(l), g
}

// Around returns a logger that writes to l through g.
func (g *Guard) Around(l *slog.Logger) *slog.Logger {
	if g == nil {
		return l
	}
	return slog.New(&guarded{guard: g, root: l.Handler()})
}

// GuardOf returns the Guard through which l writes, or nil.
func GuardOf(l *slog.Logger) *Guard {
	if h, ok := l.Handler().(*guarded); ok {
		return h.guard
	}
	return nil
}

// Lasting returns a logger like l that still writes after [Guard.Close], for an HTTP handler that outlives its member.
// If l has no Guard yet, the result has one of its own.
func Lasting(l *slog.Logger) *slog.Logger {
	h := copyHandler(l)
	h.lasting = true
	return slog.New(h)
}

// copyHandler returns a copy of l's guarded handler. It adds a Guard if l has none.
func copyHandler(l *slog.Logger) *guarded {
	l, _ = Guarded(l)
	return new(*l.Handler().(*guarded))
}

// Flush waits for the lines that l's Guard has queued so far, as long as the handler makes progress. Call it before
// announcing a failure, because a program may then exit at once. Flush does nothing for a [Limited] logger, so that no
// member of a Host waits for the lines of the others.
func Flush(l *slog.Logger) {
	if h, ok := l.Handler().(*guarded); ok && !h.limited {
		h.guard.flush(context.Background())
	}
}

// guarded is a slog.Handler that writes through a [Guard].
type guarded struct {
	guard *Guard
	root  slog.Handler
	// steps has the calls of WithAttrs and WithGroup. They are applied to root when a line is written, because some
	// handlers take the lock that they hold while they write.
	steps []func(slog.Handler) slog.Handler
	// lasting is set by [Lasting], and limited by [Limited].
	lasting, limited bool
}

// Enabled implements slog.Handler. It bypasses the Guard, because a disabled line must stay cheap.
func (h *guarded) Enabled(ctx context.Context, l slog.Level) bool { return h.root.Enabled(ctx, l) }

// Handle implements slog.Handler.
func (h *guarded) Handle(ctx context.Context, r slog.Record) error {
	if done := h.guard.add(ctx, r, h); done != nil {
		h.guard.await(done)
	}
	return nil
}

// write ignores the handler's error, as a slog.Logger does.
func (h *guarded) write(ctx context.Context, r slog.Record) {
	to := h.root
	for _, step := range h.steps {
		to = step(to)
	}
	if to.Enabled(ctx, r.Level) { // an attribute may have raised the level
		_ = to.Handle(ctx, r)
	}
}

// WithAttrs implements slog.Handler.
func (h *guarded) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithAttrs(slices.Clone(attrs)) })
}

// WithGroup implements slog.Handler.
func (h *guarded) WithGroup(name string) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithGroup(name) })
}

func (h *guarded) with(step func(slog.Handler) slog.Handler) slog.Handler {
	child := *h
	child.steps = append(slices.Clip(h.steps), step)
	return &child
}
