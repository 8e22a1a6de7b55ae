package client_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

// network has the hosts n1, n2, n3 and any other, behind the real net/http and in virtual time.
type network struct {
	t         *testing.T
	transport *client.Transport
	client    *http.Client
	conns     chan net.Conn

	mu sync.Mutex
	// script has the handlers of the next requests. Later requests get 200.
	script []http.HandlerFunc
	// byHost has the hosts that ignore the script.
	byHost map[string]http.HandlerFunc
	// refusals is how many of the next connections are refused.
	refusals int
	seen     []received
	// probes counts the requests for /raft/readyz, which skip the script and are not in seen.
	probes int
}

// received is a request as a host has got it.
type received struct {
	host, target, body string
	length             int64
	header             http.Header
	at                 time.Time
}

func (r received) key() string   { return r.header.Get("Idempotency-Key") }
func (r received) isRetry() bool { return r.header.Get("Idempotency-Retry") != "" }

// onNetwork runs a test with HTTP/1, and with HTTP/2.
func onNetwork(t *testing.T, test func(*testing.T, *network)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newNetwork(t, version == 2)) })
		})
	}
}

func newNetwork(t *testing.T, h2 bool) *network {
	n := &network{t: t, transport: client.New("http://n1", "http://n2", "http://n3:80/"), conns: make(chan net.Conn, 100),
		byHost: map[string]http.HandlerFunc{}}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!h2)
	protocols.SetUnencryptedHTTP2(h2)
	n.transport.Base = &http.Transport{Protocols: protocols, DialContext: n.dial}
	n.client = &http.Client{Transport: n.transport}
	server := &http.Server{Handler: n, Protocols: protocols}
	go server.Serve(n)
	t.Cleanup(func() {
		_ = server.Close()
		// A dial in the background may come too late to be accepted, and would wait for its peer for ever.
		time.Sleep(time.Second)
		for len(n.conns) > 0 {
			_ = (<-n.conns).Close()
		}
		n.client.CloseIdleConnections()
		time.Sleep(time.Minute) // for the goroutines of net/http
	})
	return n
}

func (n *network) dial(context.Context, string, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.refusals > 0 {
		n.refusals--
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	near, far := net.Pipe()
	n.conns <- far
	return near, nil
}

func (n *network) Addr() net.Addr { return &net.TCPAddr{} }
func (n *network) Close() error   { return nil }

func (n *network) Accept() (net.Conn, error) {
	select {
	case c := <-n.conns:
		return c, nil
	case <-n.t.Context().Done():
		return nil, net.ErrClosed
	}
}

func (n *network) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n.mu.Lock()
	host := r.Host[:2]
	handler := n.byHost[host]
	if r.URL.Path == "/raft/readyz" {
		n.probes++
	} else {
		n.seen = append(n.seen, received{host, r.RequestURI, string(body), r.ContentLength, r.Header, time.Now()})
		if handler == nil && len(n.script) > 0 {
			handler, n.script = n.script[0], n.script[1:]
		}
	}
	n.mu.Unlock()
	if handler == nil {
		handler = answer(200, "done")
	}
	handler(w, r)
}

func (n *network) play(script ...http.HandlerFunc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.script = script
}

// set makes hosts answer all requests with a handler. Nil ends that.
func (n *network) set(handler http.HandlerFunc, hosts ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, host := range hosts {
		n.byHost[host] = handler
	}
}

func (n *network) refuse(connections int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refusals = connections
}

// take returns the requests since its last call.
func (n *network) take() []received {
	n.mu.Lock()
	defer n.mu.Unlock()
	seen := slices.Clone(n.seen)
	n.seen = nil
	return seen
}

// readmit lets the client probe the members that have failed. It forgets the requests so far.
func (n *network) readmit() {
	n.t.Helper()
	time.Sleep(time.Minute)
	n.play()
	n.succeed("GET", "/")
	synctest.Wait()
	n.take()
}

// do sends a request with pairs of header names and values, and returns the status or the error.
func (n *network) do(ctx context.Context, method, url string, body io.Reader, header ...string) (int, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, body)
	require.NoError(n.t, err)
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	before := r.Header.Clone()
	response, err := n.client.Do(r)
	require.Equal(n.t, before, r.Header, "a RoundTripper must not change its request")
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}

// succeed is do for a request without a body that must get 200.
func (n *network) succeed(method, url string, header ...string) {
	n.t.Helper()
	status, err := n.do(n.t.Context(), method, url, nil, header...)
	require.NoError(n.t, err)
	require.Equal(n.t, 200, status)
}

func answer(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func die(http.ResponseWriter, *http.Request)      { panic(http.ErrAbortHandler) }
func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func dieInTheBody(w http.ResponseWriter, r *http.Request) {
	answer(200, "do", "Content-Length", "4")(w, r)
	w.(http.Flusher).Flush()
	die(w, r)
}

// The refusals of a member.
var (
	unchanged = answer(503, `{"error":"no leader","changed":"no","next":"repeat the request, on any member"}`)
	unknown   = answer(504, `{"error":"timeout","changed":"maybe"}`)
)
