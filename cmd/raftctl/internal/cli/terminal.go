package cli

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

// IsTerminal reports whether w is a character device other than the null device.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// Printable escapes control characters, except line breaks and tabs, so that text can't manipulate the terminal. The
// escapes are valid in JSON strings.
func Printable(text string) string {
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

const (
	progressInterval = 500 * time.Millisecond
	eraseLine        = "\r\x1b[K"
)

// ShowProgress periodically redraws a progress line on the terminal. The returned function stops the updates and erases
// the line.
func (o *Output) ShowProgress(ctx context.Context, line func(context.Context) string) (stop func()) {
	if !o.Interactive || o.JSON {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for begin := time.Now(); ; {
			select {
			case <-ctx.Done():
				fmt.Fprint(o.Messages, eraseLine)
				return
			case <-time.After(progressInterval):
			}
			text := Printable(line(ctx)) // truncated below, because a line that wraps can't be erased
			fmt.Fprintf(o.Messages, "%s%v  %.70s", eraseLine, time.Since(begin).Truncate(time.Second), text)
		}
	})
	return func() {
		cancel()
		drawing.Wait()
	}
}

// Meter counts the bytes that are written to it.
type Meter struct{ atomic.Int64 }

// Write implements io.Writer.
func (m *Meter) Write(p []byte) (int, error) {
	m.Add(int64(len(p)))
	return len(p), nil
}

// Line returns a line of progress, such as "received 1.5 MiB".
func (m *Meter) Line(verb string) func(context.Context) string {
	return func(context.Context) string { return verb + " " + Mebibytes(m.Load()) }
}

// Mebibytes formats a number of bytes, as in "1.5 MiB".
func Mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
