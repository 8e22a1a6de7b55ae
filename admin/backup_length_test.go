package admin_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/snapshot"
)

// withSoleMember runs a test with the admin handler of a group of one. Its snapshot store is the result of wrap.
func withSoleMember(t *testing.T, wrap func(*snapshot.Files) snapshot.Store, test func(*testing.T, http.Handler)) {
	bubble.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, newText, rafttest.WithOptions(func(o *node.Options) {
			o.Snapshots = wrap(o.Snapshots.(*snapshot.Files))
		}))
		g.Apply(bytes.Repeat([]byte("a"), 10_000))
		test(t, admin.Handler(g.Node("n1"), anybody))
	})
}

func unwrapped(files *snapshot.Files) snapshot.Store { return files }

// oneConnection is a listener with a single connection.
type oneConnection struct {
	net.Conn
	once sync.Once
}

func (l *oneConnection) Accept() (conn net.Conn, err error) {
	err = net.ErrClosed
	l.once.Do(func() { conn, err = l.Conn, nil })
	return conn, err
}

func (l *oneConnection) Addr() net.Addr { return l.LocalAddr() }
func (*oneConnection) Close() error     { return nil }

// downloadOver takes a backup over a pipe, and returns what a client without a check of its own would store.
func downloadOver(t *testing.T, protocol string, h http.Handler, headers ...string) ([]byte, error) {
	client, server := net.Pipe()
	defer client.Close()
	require.ErrorIs(t, http.Serve(&oneConnection{Conn: server}, h), net.ErrClosed)
	_, err := io.WriteString(client, "POST /backup "+protocol+"\r\nHost: localhost\r\n"+strings.Join(headers, "")+"\r\n")
	require.NoError(t, err)
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode)
	return io.ReadAll(response.Body)
}

var protocols = []string{"HTTP/1.0", "HTTP/1.1"}

const acceptsGzip = "Accept-Encoding: gzip\r\n"

// opaqueWriter is the writer of a middleware that has no method Unwrap, and so hides the connection.
type opaqueWriter struct {
	http.ResponseWriter
	body io.Writer
}

func (w opaqueWriter) Write(p []byte) (int, error) { return w.body.Write(p) }

func TestBackupThatBreaksOffFailsBehindMiddleware(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		breaking := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() { _ = recover() }()
			routes.ServeHTTP(opaqueWriter{w, &failingWriter{ResponseWriter: w}}, r)
		})
		for _, protocol := range protocols {
			whole, err := downloadOver(t, protocol, routes)
			require.NoError(t, errors.Join(err, snapshot.VerifyExport(bytes.NewReader(whole))), protocol)

			_, err = downloadOver(t, protocol, breaking)
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, protocol)
		}
	})
}

func TestBackupHasALengthUnlessMiddlewareMayCompress(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		for _, c := range []struct {
			accepted           string
			wrapped, hasLength bool
		}{{"", false, true}, {"gzip", false, true}, {"", true, true}, {"identity", true, true}, {"gzip", true, false}} {
			r, recorded := httptest.NewRequest("POST", "http://localhost/backup", nil), httptest.NewRecorder()
			r.Header.Set("Accept-Encoding", c.accepted)
			var w http.ResponseWriter = recorded
			if c.wrapped {
				w = opaqueWriter{w, w}
			}
			routes.ServeHTTP(w, r)
			require.Equal(t, http.StatusOK, recorded.Code)
			require.Equal(t, c.hasLength, recorded.Result().ContentLength == int64(recorded.Body.Len()), "%+v", c)
		}
	})
}

// compressor is the writer of a middleware that decides at the first write, and leaves Content-Length alone.
type compressor struct {
	http.ResponseWriter
	zip *gzip.Writer
}

func (w compressor) Write(p []byte) (int, error) {
	w.Header().Set("Content-Encoding", "gzip")
	return w.zip.Write(p)
}

func TestBackupArrivesBehindMiddlewareThatCompresses(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		for name, wrap := range map[string]func(http.ResponseWriter, *gzip.Writer) http.ResponseWriter{
			"from the start": func(w http.ResponseWriter, zip *gzip.Writer) http.ResponseWriter {
				w.Header().Set("Content-Encoding", "gzip")
				return opaqueWriter{w, zip}
			},
			"from the first write": func(w http.ResponseWriter, zip *gzip.Writer) http.ResponseWriter { return compressor{w, zip} },
		} {
			compressing := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				zip := gzip.NewWriter(w)
				defer zip.Close()
				routes.ServeHTTP(wrap(w, zip), r)
			})
			for _, protocol := range protocols {
				compressed, err := downloadOver(t, protocol, compressing, acceptsGzip)
				require.NoError(t, err, "%s, over %s", name, protocol)
				backup, err := gzip.NewReader(bytes.NewReader(compressed))
				require.NoError(t, err)
				require.NoError(t, snapshot.VerifyExport(backup))
			}
		}
	})
}

// signingStore appends a signature to each backup.
type signingStore struct{ *snapshot.Files }

func (s signingStore) Export(w io.Writer, last raft.LogID) error {
	if err := s.Files.Export(w, last); err != nil {
		return err
	}
	_, err := io.WriteString(w, "signature")
	return err
}

func TestBackupOfAStoreThatAppendsBytesArrivesWhole(t *testing.T) {
	signing := func(files *snapshot.Files) snapshot.Store { return signingStore{files} }
	withSoleMember(t, signing, func(t *testing.T, routes http.Handler) {
		for _, protocol := range protocols {
			backup, err := downloadOver(t, protocol, routes)
			require.NoError(t, err, protocol)
			require.True(t, bytes.HasSuffix(backup, []byte("signature")), protocol)
		}
	})
}
