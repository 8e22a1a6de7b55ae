package pebblestate

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// limiter allows one log line a minute.
type limiter struct {
	mu     sync.Mutex
	nextAt time.Time
}

func (l *limiter) allow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.nextAt) {
		return false
	}
	l.nextAt = now.Add(time.Minute)
	return true
}

// warn logs trouble that the store survives.
func (d *disk) warn(message string, err error) {
	if d.err() == nil && d.otherWarnings.allow() {
		d.logger.Warn(message, "err", err)
	}
}

// pebbleLogger implements pebble.Logger.
type pebbleLogger struct{ disk *disk }

func (l pebbleLogger) Infof(format string, args ...any) {
	if l.disk.logger.Enabled(context.Background(), slog.LevelDebug) {
		l.disk.logger.Debug("pebble: " + fmt.Sprintf(format, args...))
	}
}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.disk.warn("pebble reports an error", fmt.Errorf(format, args...))
}

// Fatalf stops the store instead of the process. Since Pebble sees no failed writes, it has found a broken invariant.
// Whatever it does next reaches neither the files nor a caller.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	_ = l.disk.stop(l.disk.suspect(fmt.Errorf("pebble has failed in %s: %s", l.disk.dir, fmt.Sprintf(format, args...))))
}
