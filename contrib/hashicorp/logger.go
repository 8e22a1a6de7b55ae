//go:build go1.27

package raft

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

// newLogger returns a logger that writes where the configuration says.
func newLogger(c *Config) *slog.Logger {
	if c.Logger != nil {
		return slog.New(logHandler{c.Logger})
	}
	o := hclog.LoggerOptions{Name: "raft", Output: c.LogOutput}
	o.Level = hclog.LevelFromString(c.LogLevel)
	return slog.New(logHandler{hclog.New(&o)})
}

// newLoggers returns a logger to pass to the node, and a logger for this package's own lines. Once a node has got the
// first, the second writes through that node's protection against a logger that blocks.
//
// This package can't import that protection, because a program may build it under the module path of hashicorp/raft.
func newLoggers(c *Config) (given, own *slog.Logger) {
	current := new(atomic.Pointer[slog.Logger])
	current.Store(newLogger(c))
	return slog.New(givenHandler{current.Load().Handler(), current}), slog.New(ownHandler{current})
}

// givenHandler is the handler that the node gets.
type givenHandler struct {
	slog.Handler
	current *atomic.Pointer[slog.Logger]
}

// UseGuardedLogger is called by node.Start.
func (h givenHandler) UseGuardedLogger(l *slog.Logger) { h.current.Store(l) }

// ownHandler passes each call to the current logger.
type ownHandler struct{ current *atomic.Pointer[slog.Logger] }

func (h ownHandler) to() slog.Handler { return h.current.Load().Handler() }

func (h ownHandler) Enabled(ctx context.Context, l slog.Level) bool  { return h.to().Enabled(ctx, l) }
func (h ownHandler) Handle(ctx context.Context, r slog.Record) error { return h.to().Handle(ctx, r) }
func (h ownHandler) WithAttrs(attrs []slog.Attr) slog.Handler        { return h.to().WithAttrs(attrs) }
func (h ownHandler) WithGroup(name string) slog.Handler              { return h.to().WithGroup(name) }

// logHandler is a [slog.Handler] on an [hclog.Logger], which filters by level itself.
type logHandler struct{ to hclog.Logger }

func (logHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h logHandler) WithGroup(name string) slog.Handler     { return logHandler{h.to.Named(name)} }

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.to = h.to.With(a.Key, a.Value.Resolve().Any())
	}
	return h
}

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	write := h.to.Debug
	switch {
	case r.Level >= slog.LevelError:
		write = h.to.Error
	case r.Level >= slog.LevelWarn:
		write = h.to.Warn
	case r.Level >= slog.LevelInfo:
		write = h.to.Info
	}
	var args []any
	for a := range r.Attrs {
		args = append(args, a.Key, a.Value.Resolve().Any())
	}
	write(strings.TrimPrefix(r.Message, "raft: "), args...)
	return nil
}
