package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

// isTerminal reports whether w is a character device other than the null device.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// printable escapes control characters, except line breaks and tabs, so that text can't manipulate the terminal. The
// escapes are valid in JSON strings.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// oneLine doubles the backslash of each \n and \t in JSON text. The decoded strings then contain these escape sequences
// instead of real newlines and tabs, so they print on one line.
var oneLine = strings.NewReplacer(`\\`, `\\`, `\n`, `\\n`, `\t`, `\\t`)

const (
	progressInterval = 500 * time.Millisecond
	eraseLine        = "\r\x1b[K"
)

// showProgress periodically redraws a progress line on the terminal. The returned function stops the updates and erases
// the line.
func (o *output) showProgress(ctx context.Context, line func(context.Context) string) (stop func()) {
	if !o.interactive || o.json {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for begin := time.Now(); ; {
			select {
			case <-ctx.Done():
				fmt.Fprint(o.messages, eraseLine)
				return
			case <-time.After(progressInterval):
			}
			text := printable(line(ctx)) // truncated below, because a line that wraps can't be erased
			fmt.Fprintf(o.messages, "%s%v  %.70s", eraseLine, time.Since(begin).Truncate(time.Second), text)
		}
	})
	return func() {
		cancel()
		drawing.Wait()
	}
}

// meter counts the bytes that are written to it.
type meter struct{ atomic.Int64 }

// Write implements io.Writer.
func (m *meter) Write(p []byte) (int, error) {
	m.Add(int64(len(p)))
	return len(p), nil
}

// line returns a line of progress, such as "received 1.5 MiB".
func (m *meter) line(verb string) func(context.Context) string {
	return func(context.Context) string { return verb + " " + mebibytes(m.Load()) }
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
