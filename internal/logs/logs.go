// Package logs provides the library's default logger, and keeps a program's logger from blocking the library.
//
// Whatever takes a program's logger writes to it through a [Guard].
package logs

import (
	"context"
	"log/slog"
)

// Default returns a logger that passes only warnings and errors to [slog.Default], so that by default the library
// logs only what needs an operator's attention.
func Default() *slog.Logger { return slog.New(warnings{slog.Default().Handler()}) }

type warnings struct{ slog.Handler }

// Enabled implements slog.Handler.
func (w warnings) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && w.Handler.Enabled(ctx, l)
}

// WithAttrs implements slog.Handler.
func (w warnings) WithAttrs(a []slog.Attr) slog.Handler { return warnings{w.Handler.WithAttrs(a)} }

// WithGroup implements slog.Handler.
func (w warnings) WithGroup(name string) slog.Handler { return warnings{w.Handler.WithGroup(name)} }
