package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"strings"
	"sync"
	"time"
)

// smallBody is the size up to which a body takes no time worth mentioning. A response of that size is read within its
// attempt, so that a member which dies in the middle of it causes a retry.
const smallBody = 64 << 10

// attempt sends the request to one member.
func (c *call) attempt(member int) outcome {
	c.attempts++
	ctx, cancel := context.WithCancelCause(c.request.Context())
	w := startWatchdog(c.t.attemptTimeout(), (c.keyed || !c.write) && c.body.replayable(), cancel)
	r := c.outgoing(httptrace.WithClientTrace(ctx, w.trace()), member, w)

	response, err := c.t.sender().RoundTrip(r)
	var head []byte
	streams := false
	if err == nil {
		response.Request = r
		head, streams, err = readHead(response)
	}
	dialed, connected := w.stop()
	if err == nil && streams && ctx.Err() != nil {
		_ = response.Body.Close()
		err = ctx.Err()
	}
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		cancel(nil)
		// A Base that reports nothing about its connections may have done anything.
		opaque := c.t.Base != nil && !dialed
		return outcome{
			err: fmt.Errorf("%s: %w", r.URL.Host, err), retryable: true,
			unapplied: response == nil && !connected && (!opaque || isDialError(err)),
			permanent: isTLSMistake(err) || response == nil && !dialed && !isTransient(err),
		}
	}
	switch {
	case response.StatusCode == http.StatusSwitchingProtocols: // the body is the connection, and outlasts the context
		cancel(nil)
	case streams:
		response.Body = &streamedBody{io.MultiReader(bytes.NewReader(head), response.Body), response.Body, cancel}
	default:
		cancel(nil)
		response.Body = io.NopCloser(bytes.NewReader(head))
	}
	if c.write {
		c.t.clock.observe(member, response)
	}
	return judge(response, head)
}

// outgoing returns the request of one attempt.
func (c *call) outgoing(ctx context.Context, member int, w *watchdog) *http.Request {
	r, target := c.request.WithContext(ctx), *c.request.URL
	if r.Host == target.Host { // otherwise the caller has chosen it
		r.Host = ""
	}
	target.Scheme, target.Host = c.t.members.urls[member].Scheme, c.t.members.urls[member].Host
	if target.Path != "" && !strings.HasPrefix(target.Path, "/") {
		target.Path, target.RawPath = "/"+target.Path, "/"+target.EscapedPath()
	}
	r.URL, r.Header, r.Body = &target, c.header.Clone(), c.body.take()
	if c.maybeApplied {
		r.Header.Set(retryHeader, "true")
	}
	if r.Body != nil && !c.body.isAtMost(smallBody) {
		r.Body = &watchedBody{r.Body, w}
	}
	if c.write && c.keyed {
		// After a broken connection, net/http repeats a request with a key by itself, and does not say that it is
		// a retry. Only a body that it can't rewind keeps it from doing so.
		if r.GetBody = nil; r.Body == nil {
			r.Body = io.NopCloser(strings.NewReader(""))
			r.TransferEncoding = []string{"chunked"} // or it would find out that the body is empty
		}
	}
	return r
}

// readHead reads the start of a response's body, if that is small or explains a failure. It reports whether there may
// be more. If not, or after an error, it has closed the body.
func readHead(response *http.Response) (head []byte, more bool, err error) {
	if response.Body == nil { // http.Client tolerates that of a RoundTripper
		return nil, false, nil
	}
	small := response.ContentLength >= 0 && response.ContentLength < smallBody
	if response.StatusCode == http.StatusSwitchingProtocols || !small && response.StatusCode < http.StatusBadRequest {
		return nil, true, nil
	}
	head, err = io.ReadAll(io.LimitReader(response.Body, smallBody))
	if err == nil && len(head) == smallBody {
		return head, true, nil
	}
	_ = response.Body.Close()
	return head, false, err
}

// streamedBody is the body of a response that is still arriving. Closing it ends the context of its attempt.
type streamedBody struct {
	io.Reader
	source io.Closer
	cancel context.CancelCauseFunc
}

// Close implements io.Closer.
func (b *streamedBody) Close() error {
	defer b.cancel(nil)
	return b.source.Close()
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isTLSMistake reports whether a connection has failed for a reason that only a change of settings can remove.
func isTLSMistake(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
}

// isTransient reports whether an error is one of the network, and not of the request.
func isTransient(err error) bool {
	return errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// watchdog ends an attempt whose member is silent, and notes how far the attempt has come.
type watchdog struct {
	timeout time.Duration

	mu    sync.Mutex
	timer *time.Timer
	// dialed says that the attempt has asked for a connection, and connected that it has got one.
	dialed, connected, stopped bool
}

// startWatchdog calls cancel after a silence. An attempt that is not repeatable is ended only while it has sent nothing,
// because after that its member is its only chance.
func startWatchdog(timeout time.Duration, repeatable bool, cancel context.CancelCauseFunc) *watchdog {
	w := &watchdog{timeout: timeout}
	w.timer = time.AfterFunc(timeout, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.stopped && (repeatable || w.dialed && !w.connected) {
			cancel(silence(timeout))
		}
	})
	return w
}

func silence(d time.Duration) error {
	return fmt.Errorf("no answer for %v: %w", d, os.ErrDeadlineExceeded)
}

func (w *watchdog) trace() *httptrace.ClientTrace {
	set := func(flag *bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		*flag = true
	}
	return &httptrace.ClientTrace{
		GetConn: func(string) { set(&w.dialed) },
		GotConn: func(httptrace.GotConnInfo) { set(&w.connected) },
	}
}

func (w *watchdog) noteProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.timer.Reset(w.timeout)
	}
}

func (w *watchdog) stop() (dialed, connected bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
	return w.dialed, w.connected
}

// watchedBody is a large body of a request. While the member takes it, the member is not silent.
type watchedBody struct {
	io.ReadCloser
	watchdog *watchdog
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	defer b.watchdog.noteProgress()
	return b.ReadCloser.Read(p)
}
