package client

import (
	"context"
	secure "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"
)

// docs/internals/FORMAT.md describes these headers.
const (
	keyHeader     = "Idempotency-Key"
	expiresHeader = "Idempotency-Expires"
	retryHeader   = "Idempotency-Retry"
)

// maxExpiringBody is the largest body whose key gets an expiry. A larger body might still be uploading when the key
// expires.
const maxExpiringBody = 1 << 20

// call is one request to the service, with all its attempts.
type call struct {
	t       *Transport
	request *http.Request
	// header is the request's header with the key. Attempts send copies of it.
	header http.Header
	body   *requestBody
	write  bool
	keyed  bool

	// lastStart is the latest time at which an attempt may begin.
	lastStart time.Time
	// notBefore has the earliest time of the next attempt on each member.
	notBefore []time.Time
	attempts  int
	// maybeApplied says that the request is a write, and that one of its attempts may have been applied.
	maybeApplied bool
	// initialDoubt says why the request may have had an effect before its first attempt. Unlike maybeApplied, it does
	// not mark attempts as retries.
	initialDoubt doubt
}

func newCall(t *Transport, r *http.Request) *call {
	c := &call{t: t, request: r, header: withKeyOfRedirect(r).Header.Clone(), body: newRequestBody(r), write: isWrite(r),
		lastStart: time.Now().Add(t.retryFor()), notBefore: make([]time.Time, len(t.members.urls)), initialDoubt: initialDoubt(r)}
	if c.header == nil {
		c.header = http.Header{}
	}
	if c.write {
		c.setKey()
	}
	return c
}

func isWrite(r *http.Request) bool {
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return false
	}
	return true
}

// setKey gives a write its key. The caller's own key gets no expiry, because the caller may send it again at any time.
func (c *call) setKey() {
	if _, own := c.header[keyHeader]; own {
		if c.keyed = hasKey(c.header); !c.keyed {
			c.header.Del(keyHeader) // net/http would take even an empty header as the permission to retry
		}
		c.maybeApplied = c.header.Get(retryHeader) != ""
		return
	}
	c.keyed = true
	c.header.Set(keyHeader, secure.Text())
	if now, known := c.t.clock.now(); known && c.body.isAtMost(maxExpiringBody) {
		// Add two seconds, because both the member's Date header and this header are truncated to whole seconds.
		expires := now.Add(max(c.t.retryFor(), 0)).Add(c.t.attemptTimeout() + 2*time.Second)
		c.header.Set(expiresHeader, expires.UTC().Format(http.TimeFormat))
	}
}

// withKeyOfRedirect returns r, unless r is a write that follows a redirect. Then it returns a copy of r with the
// idempotency key of the redirected request. An http.Client builds r from the caller's original request, which lacks
// that key, and with a new key the write could be applied twice.
func withKeyOfRedirect(r *http.Request) *http.Request {
	if r.Response == nil || r.Response.Request == nil || !isWrite(r) {
		return r
	}
	earlier := r.Response.Request.Header
	r = r.Clone(r.Context())
	for _, name := range []string{keyHeader, expiresHeader, retryHeader} {
		if value := earlier.Get(name); value != "" {
			r.Header.Set(name, value)
		}
	}
	return r
}

// run makes attempts until it has an answer, another attempt would be unsafe, or the time for attempts is over.
func (c *call) run() (*http.Response, error) {
	defer c.body.release()
	ctx, members := c.request.Context(), c.t.members
	if ctx.Err() != nil {
		return nil, c.fail(context.Cause(ctx))
	}
	member := c.firstMember()
	for {
		begun := time.Now()
		o := c.attempt(member)
		o.afterDoubt = c.maybeApplied
		if c.write {
			c.t.leader.observe(member, o.response)
		}
		if !o.retryable {
			members.noteAnswer(member)
			return c.finish(o)
		}
		if !errors.Is(ctx.Err(), context.Canceled) { // a timeout counts as the member's failure; a cancellation does not
			members.noteFailure(member, time.Since(begun))
		}
		c.maybeApplied = c.maybeApplied || c.write && !o.unapplied
		now := time.Now()
		c.notBefore[member] = now.Add(max(o.retryAfter, backoff((c.attempts-1)/len(members.urls))))
		if o.permanent {
			c.notBefore[member] = c.lastStart.Add(time.Hour)
		}
		member = members.choose(member+1, c.notBefore, now)
		if c.maybeApplied && !c.keyed || c.notBefore[member].After(c.lastStart) || !c.body.rewind() {
			return c.finish(o)
		}
		if !sleep(ctx, c.notBefore[member].Sub(now)) {
			o.discard()
			if errors.Is(o.err, context.Cause(ctx)) {
				return nil, c.fail(o.err)
			}
			return nil, c.fail(fmt.Errorf("%w; the last attempt: %v", context.Cause(ctx), o.describe()))
		}
		if c.isLate() {
			return c.finish(o)
		}
		o.discard()
	}
}

// followsKey is a context key. Its value is the URL of the member whose stream has just failed.
type followsKey struct{}

// firstMember returns the member for the first attempt.
func (c *call) firstMember() int {
	members := c.t.members
	if named := members.find(c.request.URL); named >= 0 && c.request.Response != nil {
		return named // a redirect has named this member
	}
	if c.write {
		if leader, ok := c.t.leader.pick(); ok {
			return members.choose(leader, c.notBefore, time.Now())
		}
	}
	from := members.first(c.write)
	if failed, ok := c.request.Context().Value(followsKey{}).(*url.URL); ok && members.find(failed) >= 0 {
		from = members.find(failed) + 1
	}
	return members.choose(from, c.notBefore, time.Now())
}

// isLate reports whether the time for attempts is over. It asks the wall clock too, because the monotonic clock may
// stand still while the machine sleeps, and the service forgets keys meanwhile.
func (c *call) isLate() bool {
	now := time.Now()
	return now.After(c.lastStart) || now.Round(0).After(c.lastStart.Round(0))
}

// finish returns the outcome of the last attempt as that of the request.
func (c *call) finish(o outcome) (*http.Response, error) {
	switch {
	case o.err != nil:
		f := c.fail(o.err)
		f.permanent = o.permanent
		return nil, f
	case c.misleads(o):
		o.discard()
		return nil, c.fail(errors.New(o.describe()))
	}
	return o.response, nil
}

func (c *call) fail(cause error) *failure {
	if c.doubt() != noDoubt && errors.Is(cause, ErrNotApplied) {
		// This ErrNotApplied belongs to another request, for example as the cause of the context's end. Keep only its
		// text.
		cause = errors.New(cause.Error())
	}
	return &failure{cause: cause, attempts: c.attempts, doubt: c.doubt()}
}

// The pause before a request returns to a member doubles with each round over all members.
const shortestBackoff, longestBackoff = 25 * time.Millisecond, time.Second

// backoff returns the pause after some rounds. It is partly random, so that clients don't return all at once.
func backoff(rounds int) time.Duration {
	pause := min(shortestBackoff<<min(rounds, 10), longestBackoff)
	return pause/2 + rand.N(pause/2)
}

// sleep waits for d, or until ctx ends. It returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
