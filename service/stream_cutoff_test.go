package service

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// sleepingConn is the connection of a client whose machine may fall asleep, and then reads nothing at all.
type sleepingConn struct {
	net.Conn
	asleep *atomic.Bool
	woken  <-chan struct{}
}

func (c sleepingConn) Read(p []byte) (int, error) {
	if c.asleep.Load() {
		<-c.woken
	}
	return c.Conn.Read(p)
}

// streamThroughShutdown opens a stream that never ends by itself, and shuts the server down ten seconds later. It returns
// how long the shutdown has taken, and the error with which the stream's handler has stopped writing.
func streamThroughShutdown(t *testing.T, c Config, h2 bool, client func(body io.Reader, asleep *atomic.Bool)) (time.Duration, error) {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!h2)
	protocols.SetUnencryptedHTTP2(h2)
	s, stopped := &Server{config: c}, make(chan error, 1)
	s.streams, s.endStreams = context.WithCancel(t.Context())
	s.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		for ctx := StreamContext(r); err == nil && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			_, err = w.Write(make([]byte, 8<<10))
		}
		stopped <- err
	}))))
	l := &pipes{conns: make(chan net.Conn, 1), closed: make(chan struct{})}
	server := &http.Server{Handler: s.handler(), ConnContext: withConn, Protocols: protocols}
	go server.Serve(l)

	var asleep atomic.Bool
	transport := &http.Transport{
		Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: pieceBytes},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			l.conns <- far
			return sleepingConn{near, &asleep, t.Context().Done()}, nil
		},
	}
	response, err := (&http.Client{Transport: transport}).Get("http://q/")
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = response.Body.Close()
		transport.CloseIdleConnections()
		time.Sleep(time.Minute) // for the goroutines of net/http
	})
	go client(response.Body, &asleep)
	time.Sleep(10 * time.Second)

	begun := time.Now()
	s.endStreams()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	_ = server.Shutdown(ctx)
	took := time.Since(begun)
	_ = server.Close()
	return took, <-stopped
}

func TestAStalledStreamDoesNotDelayAShutdown(t *testing.T) {
	for name, client := range map[string]func(io.Reader, *atomic.Bool){
		"the program stops reading": func(io.Reader, *atomic.Bool) {},
		"the machine falls asleep":  func(_ io.Reader, asleep *atomic.Bool) { asleep.Store(true) },
	} {
		for _, h2 := range []bool{false, true} {
			for _, timeout := range []time.Duration{10 * time.Second, 0} {
				t.Run(fmt.Sprintf("%s, HTTP/2 %v, timeout %v", name, h2, timeout), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						took, err := streamThroughShutdown(t, Config{RequestTimeout: timeout}, h2, client)
						require.Error(t, err)
						require.Less(t, took, 3*time.Second)
					})
				})
			}
		}
	}
}

func TestAShutdownCutsOffNoStreamThatIsRead(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			read := make(chan error, 1)
			_, err := streamThroughShutdown(t, Config{RequestTimeout: 10 * time.Second}, h2, func(body io.Reader, _ *atomic.Bool) {
				_, err := io.Copy(io.Discard, body)
				read <- err
			})
			require.NoError(t, err)
			require.NoError(t, <-read)
		})
	}
}
