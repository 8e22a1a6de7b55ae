package client

import (
	"net/http"
	"sync/atomic"
	"time"
)

// leastPoolAge limits how often a Transport abandons its connections. Otherwise a caller whose deadline is too short for
// a sound service would cause a TLS handshake with each request.
const leastPoolAge = 5 * time.Second

// pool is the connections on which a [Transport] sends its attempts.
type pool struct {
	sender http.RoundTripper
	// keepUntil is the time before which the pool must not be abandoned.
	keepUntil time.Time
	// closeNext makes the next request the last one on its connection.
	closeNext atomic.Bool
}

// pool returns the current pool, and creates it on first use.
func (t *Transport) pool() *pool {
	if t.connections.Load() == nil {
		t.connections.CompareAndSwap(nil, &pool{sender: t.newSender()})
	}
	return t.connections.Load()
}

// abandon makes later attempts open new connections, because an attempt has got no answer on a connection of p. Behind
// a load balancer, only a new connection can lead to another member. Requests that are under way are not disturbed,
// since the silence may be that of one slow handler.
func (t *Transport) abandon(p *pool) {
	now := time.Now()
	if now.Before(p.keepUntil) {
		return
	}
	next := &pool{sender: t.newSender(), keepUntil: now.Add(leastPoolAge)}
	// A Base can't be replaced, and would go on using an HTTP/2 connection that is not idle.
	next.closeNext.Store(t.Base != nil)
	if t.connections.CompareAndSwap(p, next) {
		p.closeIdle()
	}
}

// newSender returns t.Base if it is set, and otherwise a new http.Transport.
func (t *Transport) newSender() http.RoundTripper {
	if t.Base != nil {
		return t.Base
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         t.dial,
		TLSClientConfig:     t.TLSClientConfig.Clone(),
		TLSHandshakeTimeout: 10 * time.Second,
		ForceAttemptHTTP2:   true,
		// Send pings to detect a dead server, so that requests without a timeout don't wait for ever.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second},
		// Keep more than the default two connections, because HTTP/1 needs one for each concurrent request.
		MaxIdleConnsPerHost: 1024,
		IdleConnTimeout:     90 * time.Second,
	}
}

// RoundTrip implements http.RoundTripper.
func (p *pool) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.closeNext.Load() && r.Header.Get("Upgrade") == "" && p.closeNext.Swap(false) {
		r = r.WithContext(r.Context())
		r.Close = true
	}
	return p.sender.RoundTrip(r)
}

func (p *pool) closeIdle() {
	if sender, ok := p.sender.(interface{ CloseIdleConnections() }); ok {
		sender.CloseIdleConnections()
	}
}
