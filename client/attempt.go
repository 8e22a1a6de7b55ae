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
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/net/leaderheader"
)

// smallBody is the size up to which an HTTP body is assumed to take almost no time to transfer. A response body below
// this size is read completely before RoundTrip returns, so that the request can be retried if the member dies while
// sending it.
const smallBody = 64 << 10

func (c *call) attempt(member *member) outcome {
	c.attempts++
	ctx, cancel := context.WithCancelCause(c.request.Context())
	w := startWatchdog(c.t.attemptTimeout(), c.isRepeatable, cancel)
	ctx = httptrace.WithClientTrace(ctx, w.trace())
	if c.write && c.keyed && c.body.isAbsent() {
		ctx = forbidResending(ctx, cancel)
	}
	begun, r, pool := time.Now(), c.outgoing(ctx, member, w), c.t.pool()
	if c.body.stream != nil {
		stop := c.waitWhileRunning(r, member, w)
		defer stop()
	}

	response, err := pool.RoundTrip(r)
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
		silent := c.ranOutOfTime(begun, err)
		cancel(nil)
		if silent && connected {
			c.t.abandon(pool)
		}
		// A custom transport may not report its dials, so the request may have been sent although no dial was seen.
		opaque := c.t.Base != nil && !dialed
		return outcome{
			err: fmt.Errorf("%s: %w", r.URL.Host, err), retryable: true, silent: silent,
			unapplied: response == nil && !connected && (!opaque || isDialError(err)),
			permanent: isTLSMistake(err) || (response == nil && !dialed && !isTransient(err)),
		}
	}
	switch {
	// After a protocol upgrade, the body is the raw connection, which stays open when the context is canceled.
	case response.StatusCode == http.StatusSwitchingProtocols:
		cancel(nil)
	case streams:
		response.Body = &streamedBody{io.MultiReader(bytes.NewReader(head), response.Body), response.Body, cancel}
	default:
		cancel(nil)
		response.Body = io.NopCloser(bytes.NewReader(head))
	}
	if response.ProtoMajor == 2 {
		coalesceWrites(w.connection())
	}
	o := c.rejectStranger(member, judge(response, head))
	if o.err != nil {
		return o
	}
	if c.write {
		c.t.clock.observe(member, response)
	}
	if c.group != "" {
		c.t.members.noteLeader(member, c.group, response)
	}
	c.t.learn(member, response)
	return o
}

// isRepeatable reports whether the request could be retried even if a member had received it.
func (c *call) isRepeatable() bool { return (c.keyed || !c.write) && c.body.replayable() }

// ranOutOfTime reports whether an attempt has failed because someone has given up waiting for the member. That includes
// a caller who cancels the request after a long wait, since cancellation is also how timeouts are passed on. A cancellation
// within leastPenalty does not count against the member.
func (c *call) ranOutOfTime(begun time.Time, err error) bool {
	ctx := c.request.Context()
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return true
	}
	if ctx.Err() != nil {
		return time.Since(begun) >= leastPenalty
	}
	return isTimeout(err)
}

// outgoing returns a copy of the caller's request, addressed to the given member.
func (c *call) outgoing(ctx context.Context, member *member, w *watchdog) *http.Request {
	r, target := c.request.WithContext(ctx), *c.request.URL
	if r.Host == target.Host { // otherwise the caller has set the Host header, so keep it
		r.Host = ""
	}
	target.Scheme, target.Host = member.url.Scheme, member.url.Host
	if target.Path != "" && !strings.HasPrefix(target.Path, "/") {
		target.Path, target.RawPath = "/"+target.Path, "/"+target.EscapedPath()
	}
	r.URL, r.Header, r.Body = &target, c.header.Clone(), c.body.take()
	c.t.members.nameGroups(r.Header)
	if c.t.LearnMembers {
		c.t.members.askForList(r)
	}
	if c.group != "" {
		r.Header.Set(leaderheader.Name, c.group)
	}
	if c.reconnects && r.Header.Get("Upgrade") == "" {
		r.Close = true
	}
	if c.maybeApplied {
		r.Header.Set(retryHeader, "true")
	}
	if r.Body != nil && !c.body.isAtMost(smallBody) {
		r.Body = &watchedBody{r.Body, w}
	}
	if c.write && c.keyed {
		// Otherwise net/http resends a request with an idempotency key after a broken connection, without our
		// Idempotency-Retry header.
		r.GetBody = nil
	}
	return r
}

var errResend = errors.New("the connection has failed before the response")

// forbidResending returns a context that cancels a request when net/http is about to send it for the second time.
// net/http does that by itself for a request that has an idempotency key and no body, but it can't add the
// Idempotency-Retry header.
func forbidResending(ctx context.Context, cancel context.CancelCauseFunc) context.Context {
	var sent, multiplexed atomic.Bool
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaderField: func(name string, _ []string) {
			if strings.HasPrefix(name, ":") { // only HTTP/2 has such fields
				multiplexed.Store(true)
			}
			sent.Store(true)
		},
		GotConn: func(next httptrace.GotConnInfo) {
			if !sent.Load() {
				return
			}
			cancel(errResend)
			// HTTP/1 writes a request before it looks at the context. No other request is using its connection.
			if !multiplexed.Load() {
				_ = next.Conn.Close()
			}
		},
	})
}

// readHead reads up to smallBody bytes of a small response or an error response. It reports whether more bytes may
// follow. If not, or after a read error, it closes the body.
func readHead(response *http.Response) (head []byte, more bool, err error) {
	if response.Body == nil { // http.Client allows a RoundTripper to return a nil Body
		return nil, false, nil
	}
	small := response.ContentLength >= 0 && response.ContentLength < smallBody
	if response.StatusCode == http.StatusSwitchingProtocols || (!small && response.StatusCode < http.StatusBadRequest) {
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

func isTimeout(err error) bool {
	cause, ok := errors.AsType[net.Error](err)
	return ok && cause.Timeout()
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isTLSMistake reports whether a connection has failed for a reason that only a change of settings can remove.
func isTLSMistake(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) ||
		errors.Is(err, http.ErrSchemeMismatch)
}

// isTransient reports whether err is a network error, as opposed to a mistake in the request.
func isTransient(err error) bool {
	return errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// watchdog cancels an HTTP attempt if the member does not respond in time. It also records whether the attempt has
// obtained a connection.
type watchdog struct {
	timeout time.Duration

	mu    sync.Mutex
	timer *time.Timer
	// dialed is true once the attempt has asked for a connection. connected is true once it has got a connection.
	dialed, connected, stopped bool
	// conn is the connection that net/http has chosen for the attempt, or nil.
	conn net.Conn
}

// startWatchdog calls cancel if the member does not respond within the timeout. While repeatable returns false, the
// request can't be retried once any of it was sent, so it is canceled only while it is still connecting.
func startWatchdog(timeout time.Duration, repeatable func() bool, cancel context.CancelCauseFunc) *watchdog {
	w := &watchdog{timeout: timeout}
	w.timer = time.AfterFunc(timeout, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.stopped && (repeatable() || (w.dialed && !w.connected)) {
			cancel(silence(timeout))
		}
	})
	return w
}

func silence(d time.Duration) error {
	return fmt.Errorf("no answer for %v: %w", d, os.ErrDeadlineExceeded)
}

func (w *watchdog) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GetConn: func(string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.dialed = true
		},
		GotConn: func(info httptrace.GotConnInfo) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.connected, w.conn = true, info.Conn
		},
	}
}

func (w *watchdog) connection() net.Conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.conn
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

// watchedBody wraps a large request body, and restarts the attempt's timeout on each read. So a long upload does not
// time out while the member keeps accepting data.
type watchedBody struct {
	io.ReadCloser
	watchdog *watchdog
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	defer b.watchdog.noteProgress()
	return b.ReadCloser.Read(p)
}
