// Package logtest keeps log lines out of the output of tests that pass.
//
// When one test fails, go test prints all that its package has written to standard error, so the warnings that other
// tests have provoked on purpose would bury the failure.
package logtest

import (
	"io"
	"log/slog"
	"math"
	"os"
	"sync"
	"testing"
)

// verbose reports whether JRAFT_TEST_LOG is set, which shows more lines while a test is debugged.
func verbose() bool { return os.Getenv("JRAFT_TEST_LOG") != "" }

// Logger returns a logger that writes warnings and errors to the output of t, which go test shows only if t fails. With
// JRAFT_TEST_LOG set, it also writes the level Info. Lines that are logged after t has ended are dropped.
func Logger(t testing.TB) *slog.Logger {
	out := &output{to: t.Output()}
	t.Cleanup(out.close)
	level := slog.LevelWarn
	if verbose() {
		level = slog.LevelInfo
	}
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level}))
}

// output wraps t.Output, and discards writes after the test has ended. Writing to t.Output at that point would panic.
type output struct {
	mu sync.Mutex
	to io.Writer
}

// Write implements [io.Writer].
func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.to.Write(b)
}

func (o *output) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.to = io.Discard
}

// SilenceDefault turns off the standard handler of [slog.Default], unless JRAFT_TEST_LOG is set. Call it from an init
// function in a package whose examples or tests start members without a logger. The messages of package log, such as
// those of [log.Fatal], are still printed.
func SilenceDefault() {
	if !verbose() {
		slog.SetLogLoggerLevel(math.MaxInt)
	}
}
