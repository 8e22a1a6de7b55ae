package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	defaultRetryFor = time.Minute
	// defaultAttemptTimeout is a little longer than the service's default --request-timeout, because a running member
	// always answers within that time.
	defaultAttemptTimeout = 12 * time.Second
)

// Transport is an [http.RoundTripper] for the members of one service. It may be used concurrently. Set its fields before
// the first request.
//
// A request is for the service if its URL is only a path, or begins with the URL of any member. It then goes to the next
// member in turn, except for those that have just failed. Writes go to the leader instead, unless the leader is busy or
// silent. Requests for other hosts are sent as they are, and only once.
//
// Every method but GET, HEAD, OPTIONS and TRACE is a write, and gets a new Idempotency-Key unless it has that header.
// Set your own key if you may repeat the request yourself, for instance after your program has restarted. Set an empty
// one to send no key.
//
// The Transport retries after a failed connection, a member's silence, and the statuses 502, 503 and 504. It does not
// return to a member before that member's Retry-After has passed. It never retries in these cases:
//
//   - The service's own code has refused the request, with whatever status.
//   - A write has no key, and may have been applied.
//   - The body has been read, and the request has no GetBody. [http.NewRequest] sets that for bytes and strings.
//
// When it stops retrying, it returns the last response or error. A write that has failed with an error may have been
// applied, unless that error is [ErrNotApplied]. A response has "changed": "no" only if that holds for all attempts.
//
// If an earlier attempt may have been applied, a final rejection could wrongly suggest that nothing has changed. An
// example is a proxy's 429 after a 502. The Transport returns an error in place of such a response, and also if a write
// was redirected to a read that fails. After an attempt that may have been applied, only these failures are still
// returned as responses:
//
//   - A response with "changed": "maybe" or "yes".
//   - An error of one of the service's commands. Any {"error": ...} counts as such, unless its status is 401, 403, 429,
//     502, 503 or 504.
//
// A route that ignores the idempotency key could apply a retried write twice. To prevent that, the Transport marks
// retries with a header. While a service.Server handles a marked request, it rejects commands of package typed that are
// submitted without a key. Servers of release 7 or earlier lack this check, and so does an HTTP server of your own. With
// such a server, send an empty key to the routes that ignore keys.
type Transport struct {
	// RetryFor is how long after the start of a request a retry may still begin. The default is a minute, and a
	// negative value means no retries. The request's context may end the attempts earlier.
	//
	// The service remembers an idempotency key that the Transport has generated only for about RetryFor plus
	// AttemptTimeout. It remembers other keys, such as your own, for an hour by default. RetryFor must be less than
	// that period.
	RetryFor time.Duration

	// AttemptTimeout is how long a member may be silent before the request goes to another member. The default is
	// 12 seconds. Raise it if a route takes longer to begin its response. It does not limit a stream or a download, nor
	// a request that could not be retried.
	AttemptTimeout time.Duration

	// TLSClientConfig configures TLS for the connections to the members, for instance to trust the CA that signed their
	// certificates. It is ignored if Base is set.
	TLSClientConfig *tls.Config

	// Base sends each attempt, and must not repeat writes itself. If it is nil, the Transport has its own connections,
	// which are faster under load because concurrent requests share system calls.
	Base http.RoundTripper

	members *members
	leader  leaderHint
	clock   groupClock
	// invalid is the error from validating the URLs that were passed to New, or nil.
	invalid error

	connect     sync.Once
	connections *http.Transport
}

// New returns a Transport for the members with those URLs, such as "https://n1:8080". The URL of a load balancer will
// do, too. If there is no URL, or one is invalid, every request fails with an error that says so.
func New(urls ...string) *Transport {
	t := &Transport{}
	t.members, t.invalid = newMembers(urls)
	return t
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.members == nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, &failure{cause: cmp.Or(t.invalid, errors.New("the Transport is not from New")), doubt: initialDoubt(r), permanent: true}
	}
	if r.URL.Host != "" && t.members.find(r.URL) < 0 {
		return t.sender().RoundTrip(withKeyOfRedirect(r))
	}
	return newCall(t, r).run()
}

// CloseIdleConnections closes the connections that no request is using. [http.Client.CloseIdleConnections] calls it.
func (t *Transport) CloseIdleConnections() {
	if base, ok := t.sender().(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

func (t *Transport) retryFor() time.Duration { return cmp.Or(t.RetryFor, defaultRetryFor) }

func (t *Transport) attemptTimeout() time.Duration {
	return cmp.Or(max(t.AttemptTimeout, 0), defaultAttemptTimeout)
}

// sender returns t.Base if it is set, and otherwise an http.Transport that is created on first use.
func (t *Transport) sender() http.RoundTripper {
	if t.Base != nil {
		return t.Base
	}
	t.connect.Do(func() {
		t.connections = &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         dial,
			TLSClientConfig:     t.TLSClientConfig.Clone(),
			TLSHandshakeTimeout: 10 * time.Second,
			ForceAttemptHTTP2:   true,
			// Without pings, later attempts would keep using an HTTP/2 connection to a machine that is gone.
			HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second},
			// In HTTP/1 each concurrent request has a connection, and the default of net/http keeps only two.
			MaxIdleConnsPerHost: 1024,
			IdleConnTimeout:     90 * time.Second,
		}
	})
	return t.connections
}

// ErrNotApplied matches a request's error, by [errors.Is], if none of the request's attempts can have changed anything.
// After any other error, a write may have been applied.
//
// A write whose idempotency key the caller has supplied never gets this error, because an earlier call with that key
// may have been applied. A request that results from redirecting a write never gets it either, because that write may
// have been applied.
var ErrNotApplied = errors.New("the request has changed nothing")

// failure is the error that RoundTrip returns. Besides the cause, it says whether the request may have been applied.
type failure struct {
	cause    error
	attempts int
	doubt    doubt
	// permanent says that the request would fail in the same way later.
	permanent bool
}

// Error implements error.
func (f *failure) Error() string {
	outcome := cmp.Or(string(f.doubt), ErrNotApplied.Error())
	if f.attempts > 1 {
		return fmt.Sprintf("client: after %d attempts: %v; %s", f.attempts, f.cause, outcome)
	}
	return fmt.Sprintf("client: %v; %s", f.cause, outcome)
}

// Unwrap returns the cause of the failure.
func (f *failure) Unwrap() error { return f.cause }

// Is makes the failure match [ErrNotApplied] if the request has certainly changed nothing.
func (f *failure) Is(target error) bool { return target == ErrNotApplied && f.doubt == noDoubt }

// Timeout is for [url.Error.Timeout], which does not unwrap errors.
func (f *failure) Timeout() bool {
	cause, ok := errors.AsType[net.Error](f.cause)
	return ok && cause.Timeout()
}
