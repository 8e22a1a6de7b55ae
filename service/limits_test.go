package service

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

// pipes is a listener whose connections have no buffers, and follow virtual time.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p *pipes) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// overPipes runs a test for HTTP/1 and for HTTP/2, with a server that has one route.
func overPipes(t *testing.T, test func(*testing.T, func(Config, http.HandlerFunc) *http.Client)) {
	for _, h2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			protocols := new(http.Protocols)
			protocols.SetHTTP1(!h2)
			protocols.SetUnencryptedHTTP2(h2)
			test(t, func(c Config, route http.HandlerFunc) *http.Client {
				s := &Server{config: c, streams: t.Context()}
				s.routes.Store(new(http.Handler(route)))
				l := &pipes{conns: make(chan net.Conn, 1), closed: make(chan struct{})}
				server := &http.Server{Handler: s.handler(), ConnContext: withConn, Protocols: protocols}
				go server.Serve(l)
				client := &http.Client{Transport: &http.Transport{
					Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: pieceBytes},
					DialContext: func(context.Context, string, string) (net.Conn, error) {
						near, far := net.Pipe()
						l.conns <- far
						return near, nil
					},
				}}
				t.Cleanup(func() {
					_ = server.Close()
					client.CloseIdleConnections()
					time.Sleep(time.Second) // the server lingers over a body that it has not read
				})
				return client
			})
		})
	}
}

func TestAClientThatDoesNotReadIsDropped(t *testing.T) {
	for _, size := range []int{8 * pieceBytes, bufferedBytes, 100} {
		overPipes(t, func(t *testing.T, serve func(Config, http.HandlerFunc) *http.Client) {
			begun, ended := time.Now(), make(chan error, 1)
			client := serve(Config{RequestTimeout: 10 * time.Second},
				func(w http.ResponseWriter, _ *http.Request) {
					var err error
					for written := 0; written < 8*pieceBytes && err == nil; written += size {
						_, err = w.Write(make([]byte, size))
					}
					ended <- err
				})
			response, err := client.Get("http://q/")
			require.NoError(t, err)
			defer response.Body.Close()
			require.Error(t, <-ended)
			require.Equal(t, time.Minute, time.Since(begun))
		})
	}
}

func TestAResponseLastsWhileItsClientReads(t *testing.T) {
	for name, c := range map[string]struct {
		timeout, pause time.Duration
		before         func(http.ResponseWriter)
	}{
		"slowly": {10 * time.Second, 25 * time.Second, func(http.ResponseWriter) {}},
		"after a silence": {10 * time.Second, 0, func(w http.ResponseWriter) {
			w.(http.Flusher).Flush()
			time.Sleep(time.Hour)
		}},
		"without a timeout": {0, time.Hour, func(http.ResponseWriter) {}},
		"on a route that says so": {10 * time.Second, time.Hour, func(w http.ResponseWriter) {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		}},
	} {
		overPipes(t, func(t *testing.T, serve func(Config, http.HandlerFunc) *http.Client) {
			client := serve(Config{RequestTimeout: c.timeout}, func(w http.ResponseWriter, _ *http.Request) {
				c.before(w)
				_, _ = w.Write(make([]byte, 8*pieceBytes))
			})
			response, err := client.Get("http://q/")
			require.NoError(t, err)
			defer response.Body.Close()
			for range 8 {
				time.Sleep(c.pause)
				_, err := io.CopyN(io.Discard, response.Body, pieceBytes)
				require.NoError(t, err, name)
			}
		})
	}
}

func TestALongBodyIsRefused(t *testing.T) {
	const tooLong = `413 {"error":"the request's body is longer than 100 bytes",`
	for _, c := range []struct {
		limit int64
		path  string
		size  int
		known bool // the length is announced
		want  string
	}{
		{100, "/", 100, true, "200 98"},
		{100, "/", 100, false, "200 98"},
		{100, "/", 101, true, tooLong + `"changed":"no","next":"make the request smaller"}`},
		{100, "/", 101, false, tooLong + `"next":"make the request smaller"}`},
		{100, "/upload", 1000, true, "200 998"},
		{-1, "/", 1000, false, "200 998"},
	} {
		overPipes(t, func(t *testing.T, serve func(Config, http.HandlerFunc) *http.Client) {
			client := serve(Config{RequestBodyLimit: c.limit}, func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/upload" {
					StreamContext(r)
				}
				payload := r.FormValue("p")
				Reply(w, len(payload), r.Context().Err())
			})
			var body io.Reader = strings.NewReader("p=" + strings.Repeat("x", c.size-2))
			if !c.known {
				body = io.MultiReader(body)
			}
			response, err := client.Post("http://q"+c.path, "application/x-www-form-urlencoded", body)
			require.NoError(t, err)
			defer response.Body.Close()
			text, _ := io.ReadAll(response.Body)
			require.Equal(t, c.want+"\n", fmt.Sprint(response.StatusCode, " ", string(text)))
		})
	}
}

func TestTheDefaultLimitIsFarAboveACommand(t *testing.T) {
	require.EqualValues(t, 32<<20, parse(t).bodyLimit())
	large := Config{Node: node.Options{MaxCommandBytes: 16 << 20}}
	require.EqualValues(t, 128<<20, large.bodyLimit())
}

// The route ignores errors of the form, and the client sends only the head of its request.
func TestABodyThatIsAnnouncedAsTooLongIsNotReadAndSendsNoCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c := onLoopback(t)
	url, _ := runBank(t, c)
	awaitStatus(t, 200, url+"/raft/readyz")
	conn, err := net.Dial("tcp", c.HTTP)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "POST /deposit/5 HTTP/1.1\r\nHost: q\r\nContent-Length: 40000000\r\n"+
		"Content-Type: application/x-www-form-urlencoded\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	require.Equal(t, 413, response.StatusCode)
	require.Equal(t, "1", ask("POST", url+"/deposit/1").body)
}

func TestHandlerMayHijackItsConnection(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{RequestTimeout: time.Minute})
	serve(t.Context(), s, newBackend(nil), func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			Reply(w, 0, os.ErrInvalid)
			return
		}
		defer c.Close()
		fmt.Fprint(c, "HTTP/1.1 418 Mine\r\n\r\n")
	})
	awaitStatus(t, 418, url)
}
