package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func serving(t *testing.T, h http.HandlerFunc) Call {
	s := NewServer(h, slog.New(slog.DiscardHandler))
	t.Cleanup(s.Close)
	return func(ctx context.Context, _ raft.PeerID, message []byte) ([]byte, error) {
		return s.Answer(ctx, "n1", message)
	}
}

func post(body io.Reader) Request {
	return Request{Method: "POST", URL: "/restore?group=a", Type: "text/plain", Length: -1, Body: body}
}

func TestBodiesArriveWhole(t *testing.T) {
	for _, size := range []int{0, 1, pieceBytes - 1, pieceBytes, 3*pieceBytes + 7} {
		synctest.Test(t, func(t *testing.T) {
			call := serving(t, func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(3 * idleTime) // pieces are refused meanwhile, and sent again
				body, _ := io.ReadAll(r.Body)
				w.Header().Set("Asked", r.Method+" "+r.URL.String()+" "+r.Header.Get("Content-Type"))
				w.WriteHeader(http.StatusConflict)
				w.Write(body)
			})
			sent, w := make([]byte, size), httptest.NewRecorder()
			for i := range sent {
				sent[i] = byte(i % 251)
			}
			require.NoError(t, call.Do(t.Context(), "n2", post(bytes.NewReader(sent)), w))
			require.Equal(t, http.StatusConflict, w.Code)
			require.Equal(t, "POST /restore?group=a text/plain", w.Header().Get("Asked"))
			require.True(t, bytes.Equal(sent, w.Body.Bytes()), "%d bytes", size)
		})
	}
}

func TestARefusalEndsAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := serving(t, http.NotFound)
		body, w := strings.NewReader(strings.Repeat("x", 9*pieceBytes)), httptest.NewRecorder()
		require.NoError(t, call.Do(t.Context(), "n2", post(body), w))
		require.Equal(t, http.StatusNotFound, w.Code)
		require.Positive(t, body.Len())
	})
}

func TestAnIncompleteBodyIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := make(chan error, 1)
		call := serving(t, func(w http.ResponseWriter, r *http.Request) {
			_, err := io.ReadAll(r.Body)
			read <- err
			w.Write(make([]byte, pieceBytes+1))
			panic(http.ErrAbortHandler)
		})
		cut := io.MultiReader(bytes.NewReader(make([]byte, pieceBytes+1)),
			iotest.ErrReader(io.ErrUnexpectedEOF))
		require.ErrorIs(t, call.Do(t.Context(), "n2", post(cut), httptest.NewRecorder()),
			io.ErrUnexpectedEOF)
		require.ErrorIs(t, <-read, context.Canceled)

		require.ErrorIs(t, call.Do(t.Context(), "n2", post(nil), httptest.NewRecorder()), errAborted)
	})
}

type stalling struct{ http.ResponseWriter }

func (s stalling) Write(p []byte) (int, error) {
	time.Sleep(3 * idleTime)
	return s.ResponseWriter.Write(p)
}

func TestARequestLastsAsLongAsItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		written := make(chan error, 1)
		call := serving(t, func(w http.ResponseWriter, _ *http.Request) {
			_, err := w.Write(make([]byte, 3*pieceBytes))
			written <- err
		})
		require.NoError(t, call.Do(t.Context(), "n2", post(nil), stalling{httptest.NewRecorder()}))
		require.NoError(t, <-written)

		_, _, err := call.exchange(t.Context(), "n2", head{ID: 1, Method: "GET", URL: "/"}, nil)
		require.NoError(t, err)
		require.ErrorIs(t, <-written, context.Canceled)
		synctest.Wait()
		_, _, err = call.exchange(t.Context(), "n2", head{ID: 1}, nil)
		require.ErrorIs(t, err, errForgotten)
	})
}

func TestOpenRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := serving(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		var errs error
		for id := range uint64(maxOpen + 1) {
			require.NoError(t, errs)
			_, _, errs = call.exchange(t.Context(), "n2",
				head{ID: id, Method: "GET", URL: "/", Keep: true}, nil)
		}
		require.ErrorIs(t, errs, raft.ErrBusy)
	})
}

// What version 1 sends. These are never edited.
var golden = map[string]head{
	"\x01" + `{"id":7,"method":"POST","url":"/a","type":"t","length":2,"sends":true,"last":true}`: {
		ID: 7, Method: "POST", URL: "/a", Type: "t", Length: 2, Sends: true, Last: true},
	"\x01" + `{"id":7,"keep":true,"abort":true}`: {ID: 7, Keep: true, Abort: true},
	"\x01" + `{"taken":true,"status":200,"header":{"A":["b"]}}`: {
		Taken: true, Status: 200, Header: http.Header{"A": {"b"}}},
}

func TestGoldenMessages(t *testing.T) {
	for line, want := range golden {
		got, data, err := decode([]byte(line + "\nx\n"))
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, line+"\nx\n", string(encode(got, data)))
	}
}

func FuzzDecode(f *testing.F) {
	for line := range golden {
		f.Add([]byte(line + "\ndata"))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		h, data, err := decode(message)
		if errors.Is(err, raft.ErrFormat) {
			return
		}
		again, same, err := decode(encode(h, data))
		require.NoError(t, err)
		require.Equal(t, encode(h, data), encode(again, same))
	})
}

func TestLengthOfAResponseIsRelayedOutsideItsHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := serving(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "6")
			w.Write([]byte("backup"))
		})
		w := httptest.NewRecorder()
		require.NoError(t, call.Do(t.Context(), "n2", post(nil), w))
		require.Equal(t, "6", w.Result().Header.Get("Content-Length"))

		answer, _, err := call.exchange(t.Context(), "n2", head{ID: 1, Method: "POST", URL: "/backup"}, nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, answer.Status)
		require.Empty(t, answer.Header, "the receiver copies the header, even if its middleware compresses")
	})
}
