//go:build go1.26

package raft

import (
	"context"
	"log/slog"
	"strings"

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
