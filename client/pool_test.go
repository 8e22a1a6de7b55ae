package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// balancer is a TCP load balancer in virtual time. Its open connections can fall silent, while new ones work.
type balancer struct {
	ctx   context.Context
	conns chan net.Conn
	// dials counts the connections. Those with a number up to silentUpTo drop all that the client sends.
	dials, silentUpTo atomic.Int64
}

func (b *balancer) Addr() net.Addr { return &net.TCPAddr{} }
func (b *balancer) Close() error   { return nil }

func (b *balancer) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (b *balancer) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	// A pipe has no buffer, so two TLS peers that close at once would wait for each other when the test ends.
	context.AfterFunc(b.ctx, func() { _ = far.Close() })
	b.conns <- far
	return &balancedConn{near, b, b.dials.Add(1)}, nil
}

type balancedConn struct {
	net.Conn
	balancer *balancer
	number   int64
}

func (c *balancedConn) Write(p []byte) (int, error) {
	if c.number <= c.balancer.silentUpTo.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// behindBalancer runs a test over HTTP/1 and HTTP/2, with a Transport that has only the balancer's URL. The service
// answers after the duration in the path, or at once with a stream that lasts an hour.
func behindBalancer(t *testing.T, test func(*testing.T, *Transport, *balancer)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &balancer{ctx: t.Context(), conns: make(chan net.Conn, 100)}
				serve := func(w http.ResponseWriter, r *http.Request) {
					assert.Equal(t, version, r.ProtoMajor)
					delay, err := time.ParseDuration(r.URL.Path[1:])
					if err != nil {
						w.(http.Flusher).Flush()
						delay = time.Hour
					}
					// Go on if the caller leaves. An answer at that moment could still reach the caller.
					time.Sleep(delay)
				}
				server := &httptest.Server{Listener: b, EnableHTTP2: version == 2,
					Config: &http.Server{Handler: http.HandlerFunc(serve), ErrorLog: log.New(io.Discard, "", 0)}}
				server.StartTLS()
				transport := New("https://queue")
				transport.dial, transport.TLSClientConfig = b.dial, &tls.Config{InsecureSkipVerify: true}
				t.Cleanup(func() {
					transport.CloseIdleConnections()
					_ = server.Config.Close()
					time.Sleep(2 * time.Hour) // for the goroutines of net/http
				})
				test(t, transport, b)
			})
		})
	}
}

func get(ctx context.Context, transport *Transport, path string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	response, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// fallSilent opens a stream and several idle connections, and then silences them all.
func (b *balancer) fallSilent(t *testing.T, transport *Transport) {
	require.NoError(t, get(t.Context(), transport, "/0s", time.Minute))
	go get(t.Context(), transport, "/stream", time.Hour)
	var requests sync.WaitGroup
	for range 8 {
		requests.Go(func() { assert.NoError(t, get(t.Context(), transport, "/1s", time.Minute)) })
	}
	requests.Wait()
	b.silentUpTo.Store(b.dials.Load())
}

func TestASilentMemberBehindABalancerCostsOneAttempt(t *testing.T) {
	behindBalancer(t, func(t *testing.T, transport *Transport, b *balancer) {
		b.fallSilent(t, transport)
		begun := time.Now()
		require.NoError(t, get(t.Context(), transport, "/0s", time.Minute))
		require.Equal(t, defaultAttemptTimeout, time.Since(begun).Truncate(time.Second))

		time.Sleep(leastPoolAge)
		b.fallSilent(t, transport)
		require.ErrorIs(t, get(t.Context(), transport, "/0s", time.Second), context.DeadlineExceeded)
		require.NoError(t, get(t.Context(), transport, "/0s", time.Second))
	})
}

func TestABaseLeavesASilentMemberWithinTwoAttempts(t *testing.T) {
	behindBalancer(t, func(t *testing.T, transport *Transport, b *balancer) {
		transport.Base = &http.Transport{DialContext: b.dial, TLSClientConfig: transport.TLSClientConfig,
			ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 100}
		b.fallSilent(t, transport)
		require.NoError(t, get(t.Context(), transport, "/0s", 2*defaultAttemptTimeout+time.Second))
	})
}

func TestMissedDeadlinesDisturbNoStreamAndRarelyReplaceThePool(t *testing.T) {
	behindBalancer(t, func(t *testing.T, transport *Transport, b *balancer) {
		streamed := make(chan error)
		go func() { streamed <- get(t.Context(), transport, "/stream", 2*time.Hour) }()
		time.Sleep(time.Second)
		pools := map[*pool]bool{}
		for range 12 {
			require.Error(t, get(t.Context(), transport, "/1s", 700*time.Millisecond))
			pools[transport.pool()] = true
		}
		require.Len(t, pools, 2)
		require.NoError(t, <-streamed)
	})
}
