package admin_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// failingWriter rejects every write after the first, as if the backup had failed at that point.
type failingWriter struct {
	http.ResponseWriter
	begun bool
}

func (w *failingWriter) Write(p []byte) (int, error) {
	if w.begun {
		return 0, errors.New("as told")
	}
	w.begun = true
	n, err := w.ResponseWriter.Write(p)
	return n, errors.Join(err, http.NewResponseController(w.ResponseWriter).Flush())
}

func (w *failingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// A proxy such as nginx speaks HTTP/1.0 by default, and web frameworks recover every panic.
func TestAFailedBackupNeverEndsLikeAWholeOne(t *testing.T) {
	slow.Test(t)
	link := transport.NewNetwork(1).Transport("n1:1")
	defer link.Close()
	host, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: link, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer func() { require.NoError(t, host.Stop(context.Background())) }()
	n, err := host.Start(node.Options{Group: "a", Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		Bootstrap: node.BootstrapIfEmpty, StateMachine: newText()})
	require.NoError(t, err)
	_, err = n.Apply(t.Context(), bytes.Repeat([]byte("a"), 10_000))
	require.NoError(t, err)

	routes := admin.HostHandler(host, anybody)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Recover") == "true" {
			defer func() { _ = recover() }()
		}
		if r.Header.Get("Fail") == "true" {
			// The outer writer is that of handwritten middleware, which has no method Unwrap.
			w = struct{ http.ResponseWriter }{&failingWriter{ResponseWriter: w}}
			if r.URL.Query().Has("hide") {
				w, r.URL.RawQuery = privateWriter{w}, ""
			}
		}
		routes.ServeHTTP(w, r)
	})
	plain, secure := httptest.NewServer(handler), httptest.NewUnstartedServer(handler)
	defer plain.Close()
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()

	overHTTP10 := func(dial func() (net.Conn, error)) func(*http.Request) (*http.Response, error) {
		return func(r *http.Request) (*http.Response, error) {
			conn, err := dial()
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			_, err = fmt.Fprintf(conn, "POST %s HTTP/1.0\r\nRecover: %s\r\nFail: %s\r\n\r\n",
				r.URL.RequestURI(), r.Header.Get("Recover"), r.Header.Get("Fail"))
			require.NoError(t, err)
			return http.ReadResponse(bufio.NewReader(conn), r)
		}
	}
	trust := secure.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trust.NextProtos = nil
	for name, c := range map[string]struct {
		url  string
		send func(*http.Request) (*http.Response, error)
	}{
		"HTTP/1.0":          {plain.URL, overHTTP10(func() (net.Conn, error) { return net.Dial("tcp", plain.Listener.Addr().String()) })},
		"HTTP/1.0 with TLS": {secure.URL, overHTTP10(func() (net.Conn, error) { return tls.Dial("tcp", secure.Listener.Addr().String(), trust) })},
		"HTTP/1.1":          {plain.URL, plain.Client().Do},
		"HTTP/2":            {secure.URL, secure.Client().Do},
	} {
		download := func(target string, recovers, fails bool) error {
			r, err := http.NewRequestWithContext(t.Context(), "POST", c.url+target, nil)
			require.NoError(t, err)
			r.Header.Set("Recover", fmt.Sprint(recovers))
			r.Header.Set("Fail", fmt.Sprint(fails))
			response, err := c.send(r)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			require.Equal(t, 200, response.StatusCode)
			_, err = io.Copy(io.Discard, response.Body)
			return err
		}
		if !strings.HasPrefix(name, "HTTP/1.0") {
			assert.Error(t, download("/backup?hide", true, true), "%s, behind middleware that hides the connection", name)
		}
		for _, target := range []string{"/backup", "/backup?group=a"} {
			if target == "/backup" && strings.HasPrefix(name, "HTTP/1.0") {
				response, err := c.send(httptest.NewRequest("POST", target, nil))
				require.NoError(t, err)
				text, err := io.ReadAll(response.Body)
				require.NoError(t, errors.Join(err, response.Body.Close()))
				assert.Equal(t, http.StatusHTTPVersionNotSupported, response.StatusCode, "the archive has no length")
				assert.Regexp(t, `(?s)"changed": ?"no".*proxy_http_version 1.1`, string(text))
				continue
			}
			for _, recovers := range []bool{false, true} {
				assert.NoError(t, download(target, recovers, false), "%s %s, recovers: %v", name, target, recovers)
				assert.Error(t, download(target, recovers, true), "%s %s, recovers: %v", name, target, recovers)
			}
		}
	}
}
