package logs

import (
	"context"
	"log/slog"
	"slices"
)

// guarded is a slog.Handler that writes through a [Guard].
type guarded struct {
	to slog.Handler
	// postponed has the calls of WithAttrs and WithGroup that a stall has kept from being applied to the field to. They
	// are applied for each line instead.
	postponed []func(slog.Handler) slog.Handler
	guard     *Guard
	// lasting is set by [Lasting].
	lasting bool
}

// Enabled implements slog.Handler.
func (h guarded) Enabled(ctx context.Context, l slog.Level) bool { return h.to.Enabled(ctx, l) }

// Handle implements slog.Handler.
func (h guarded) Handle(ctx context.Context, r slog.Record) error {
	r = r.Clone()
	write := func() { h.write(ctx, r) }
	h.guard.try(h.lasting, write, func() { h.guard.queue(write, h, r.Level) })
	return nil
}

// write ignores the handler's error, as a slog.Logger does.
func (h guarded) write(ctx context.Context, r slog.Record) { _ = h.handler().Handle(ctx, r) }

func (h guarded) handler() slog.Handler {
	to := h.to
	for _, step := range h.postponed {
		to = step(to)
	}
	return to
}

// WithAttrs implements slog.Handler.
func (h guarded) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithAttrs(slices.Clone(attrs)) })
}

// WithGroup implements slog.Handler.
func (h guarded) WithGroup(name string) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithGroup(name) })
}

func (h guarded) with(step func(slog.Handler) slog.Handler) slog.Handler {
	child := h
	child.postponed = append(slices.Clip(h.postponed), step)
	var to slog.Handler
	if h.guard.try(h.lasting, func() { to = child.handler() }, func() {}) {
		return guarded{to: to, guard: h.guard, lasting: h.lasting}
	}
	return child
}
