package admin_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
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
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, newText, rafttest.WithOptions(func(o *node.Options) {
			o.Snapshots = wrap(o.Snapshots.(*snapshot.Files))
		}))
		g.Apply(bytes.Repeat([]byte("a"), 10_000))
		test(t, admin.Handler(g.Node("n1"), anybody))
	})
}

func unwrapped(files *snapshot.Files) snapshot.Store { return files }

// downloadOver takes a backup over a pipe, and returns what a client without a check of its own would store.
func downloadOver(t *testing.T, protocol string, h http.Handler, headers ...string) ([]byte, error) {
	client, server := net.Pipe()
	defer client.Close()
	return io.ReadAll(requestBackup(t, client, server, protocol, h, headers...).Body)
}

// requestBackup serves h on one end of a connection, and requests a backup from the other end.
func requestBackup(t *testing.T, client, server net.Conn, protocol string, h http.Handler, headers ...string) *http.Response {
	bubble.ServeConn(server, h)
	_, err := io.WriteString(client, "POST /backup "+protocol+"\r\nHost: localhost\r\n"+strings.Join(headers, "")+"\r\n")
	require.NoError(t, err)
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode)
	return response
}

var protocols = []string{"HTTP/1.0", "HTTP/1.1"}

const acceptsGzip = "Accept-Encoding: gzip\r\n"

// opaqueWriter is the writer of a middleware that has no method Unwrap, and so hides the connection.
type opaqueWriter struct {
	http.ResponseWriter
	body io.Writer
}

func (w opaqueWriter) Write(p []byte) (int, error) { return w.body.Write(p) }

// dyingConnection ends after 1,000 bytes, as if the server's process had died.
type dyingConnection struct{ net.Conn }

func (c dyingConnection) Write(p []byte) (int, error) {
	n, _ := c.Conn.Write(p[:min(len(p), 1000)])
	return n, errors.Join(net.ErrClosed, c.Close())
}

func TestBackupFailsIfTheProcessDies(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		for _, protocol := range protocols {
			whole, err := downloadOver(t, protocol, routes, acceptsGzip)
			require.NoError(t, errors.Join(err, snapshot.VerifyExport(bytes.NewReader(whole))), protocol)

			client, server := net.Pipe()
			_, err = io.ReadAll(requestBackup(t, client, dyingConnection{server}, protocol, routes, acceptsGzip).Body)
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, protocol)
		}
	})
}

func TestBackupHasALengthOverHTTP2(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		var http2 http.Protocols
		http2.SetUnencryptedHTTP2(true)
		client, server := net.Pipe()
		defer client.Close()
		bubble.ServeConnWith(server, &http.Server{Handler: http.StripPrefix("/admin", routes), Protocols: &http2})
		link := &http.Transport{Protocols: &http2, DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil }}

		response, err := (&http.Client{Transport: link}).Post("http://localhost/admin/backup", "", nil)

		require.NoError(t, err)
		defer response.Body.Close()
		require.Equal(t, 2, response.ProtoMajor)
		require.Positive(t, response.ContentLength)
		require.NoError(t, snapshot.VerifyExport(response.Body))
	})
}

// Like a Unix socket, a pipe can't be reset.
func TestBackupBehindAWrapperFailsOverHTTP10(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		_, err := downloadOver(t, "HTTP/1.0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			routes.ServeHTTP(&failingWriter{ResponseWriter: w}, r)
		}))
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF, "the backup has failed")

		client, server := net.Pipe()
		wrapped := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { routes.ServeHTTP(opaqueWriter{w, w}, r) })
		_, err = io.ReadAll(requestBackup(t, client, dyingConnection{server}, "HTTP/1.0", wrapped).Body)
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF, "the process has died")
	})
}

func TestBackupOfUnknownSizeFailsOverHTTP10(t *testing.T) {
	t.Skip("known fault: the size of a custom store's backup is unknown, and a refusal would also hit raftctl of release 15")
	withSoleMember(t, signing, func(t *testing.T, routes http.Handler) {
		client, server := net.Pipe()
		_, err := io.ReadAll(requestBackup(t, client, dyingConnection{server}, "HTTP/1.0", routes).Body)
		require.Error(t, err)
	})
}

// privateWriter is the writer of a middleware that keeps the server's writer in an unexported field.
type privateWriter struct{ w http.ResponseWriter }

func (p privateWriter) Header() http.Header         { return p.w.Header() }
func (p privateWriter) WriteHeader(status int)      { p.w.WriteHeader(status) }
func (p privateWriter) Write(b []byte) (int, error) { return p.w.Write(b) }

func TestBackupThatBreaksOffFailsBehindMiddleware(t *testing.T) {
	embedding := func(w http.ResponseWriter) http.ResponseWriter { return opaqueWriter{w, w} }
	hiding := func(w http.ResponseWriter) http.ResponseWriter { return privateWriter{w} }
	for name, c := range map[string]struct {
		store func(*snapshot.Files) snapshot.Store
		wrap  func(http.ResponseWriter) http.ResponseWriter
	}{
		"embedded": {unwrapped, embedding}, "private": {unwrapped, hiding}, "embedded, without a length": {signing, embedding},
		"private, without a length": {signing, hiding},
	} {
		t.Run(name, func(t *testing.T) {
			withSoleMember(t, c.store, func(t *testing.T, routes http.Handler) {
				_, err := downloadOver(t, "HTTP/1.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					defer func() { _ = recover() }()
					routes.ServeHTTP(c.wrap(&failingWriter{ResponseWriter: w}), r.Clone(r.Context()))
				}))
				require.ErrorIs(t, err, io.ErrUnexpectedEOF)
			})
		})
	}
}

// lengthless is the writer of a middleware that changes the body, and therefore removes Content-Length.
type lengthless struct{ http.ResponseWriter }

func (w lengthless) Write(p []byte) (int, error) {
	w.Header().Del("Content-Length")
	return w.ResponseWriter.Write(p)
}

func TestBackupArrivesBehindMiddlewareThatSigns(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		signed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			routes.ServeHTTP(lengthless{w}, r)
			_, _ = io.WriteString(w, "signature")
		})
		for _, protocol := range protocols {
			backup, err := downloadOver(t, protocol, signed)
			require.NoError(t, err, protocol)
			require.True(t, bytes.HasSuffix(backup, []byte("signature")), protocol)
		}
	})
}

func TestBackupKeepsTheTrailersOfMiddleware(t *testing.T) {
	withSoleMember(t, unwrapped, func(t *testing.T, routes http.Handler) {
		timing := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Trailer", "Took")
			routes.ServeHTTP(w, r)
			w.Header().Set("Took", "1s")
		})
		client, server := net.Pipe()
		defer client.Close()

		response := requestBackup(t, client, server, "HTTP/1.1", timing)

		require.NoError(t, snapshot.VerifyExport(response.Body))
		require.Equal(t, "1s", response.Trailer.Get("Took"))
	})
}

// compressor is the writer of a middleware that decides at the first write.
type compressor struct {
	http.ResponseWriter
	zip *gzip.Writer
}

func (w compressor) Write(p []byte) (int, error) {
	w.Header().Set("Content-Encoding", "gzip")
	w.Header().Del("Content-Length")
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

func signing(files *snapshot.Files) snapshot.Store { return signingStore{files} }

func (s signingStore) Export(w io.Writer, last raft.LogID) error {
	if err := s.Files.Export(w, last); err != nil {
		return err
	}
	_, err := io.WriteString(w, "signature")
	return err
}

func TestBackupOfAStoreThatAppendsBytesArrivesWhole(t *testing.T) {
	withSoleMember(t, signing, func(t *testing.T, routes http.Handler) {
		for _, protocol := range protocols {
			backup, err := downloadOver(t, protocol, routes)
			require.NoError(t, err, protocol)
			require.True(t, bytes.HasSuffix(backup, []byte("signature")), protocol)
		}
	})
}
