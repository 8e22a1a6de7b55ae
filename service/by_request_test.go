package service

import (
	"bytes"
	"crypto/rand"
	"encoding/gob"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// sendWithKey returns the status and the body of the response.
func sendWithKey(h http.Handler, key, method, target, body string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	h.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

func TestByRequestTellsRetriesFromOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, func() fsm.StateMachine { return &lengths{} }).Node("n1")
		order := func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, r.ParseForm())
			var command bytes.Buffer
			body, _ := io.ReadAll(r.Body)
			require.NoError(t, gob.NewEncoder(&command).Encode(map[string]string{"id": rand.Text(), "items": string(body)}))
			result, err := n.Apply(r.Context(), command.Bytes(), Once(r, ""))
			Reply(w, fmt.Sprint(result.Index, " ", string(body)), err)
		}
		mux := http.NewServeMux()
		mux.Handle("/a/", http.StripPrefix("/a", ByRequest(order)))
		mux.Handle("/b/", http.StripPrefix("/b", ByRequest(order)))
		mux.HandleFunc("/bytes", order)
		mux.HandleFunc("/consumed", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			ByRequest(order)(w, r)
		})
		mux.HandleFunc("/twice", ByRequest(func(w http.ResponseWriter, r *http.Request) {
			once := Once(r, "")
			_, err := n.Apply(r.Context(), []byte("debit"), once)
			require.NoError(t, err)
			_, err = n.Apply(r.Context(), []byte(r.FormValue("then")), once)
			Reply(w, true, err)
		}))

		first := sendWithKey(mux, "k", "POST", "/a/orders", "tea")
		require.Regexp(t, `^200 "\d+ tea"`, first)
		require.Equal(t, first, sendWithKey(mux, "k", "POST", "http://n2/a/orders", "tea"))
		for _, other := range [][3]string{
			{"PUT", "/a/orders", "tea"}, {"POST", "/b/orders", "tea"}, {"POST", "/a/orders?x", "tea"}, {"POST", "/a/orders", "gin"},
		} {
			require.Regexp(t, "^422 .*requests differ", sendWithKey(mux, "k", other[0], other[1], other[2]), other)
		}
		require.NotEqual(t, sendWithKey(mux, "", "POST", "/a/orders", "tea"), sendWithKey(mux, "", "POST", "/a/orders", "tea"))

		require.Regexp(t, "^200 ", sendWithKey(mux, "bytes", "POST", "/bytes", "tea"))
		require.Regexp(t, "^422 .*gob.*service.ByRequest", sendWithKey(mux, "bytes", "POST", "/bytes", "tea"))
		require.Regexp(t, "^200 ", sendWithKey(mux, "consumed", "POST", "/consumed", "tea"))
		require.Regexp(t, "^422 ", sendWithKey(mux, "consumed", "POST", "/consumed", "gin"))
		require.Regexp(t, "^200 ", sendWithKey(mux, "same", "POST", "/twice?then=debit", ""))
		require.Regexp(t, "^422 .*own key or scope", sendWithKey(mux, "two", "POST", "/twice?then=credit", ""))
	})
}

// lengths is a table whose rows are the sizes of its commands, which need not be text.
type lengths struct{ table }

func (m *lengths) Apply(e raft.Entry) any {
	return m.table.Apply(raft.Entry{Index: e.Index, Data: fmt.Append(nil, len(e.Data))})
}

func TestByRequestRefusesABodyThatItCannotRead(t *testing.T) {
	route := ByRequest(func(http.ResponseWriter, *http.Request) { t.Error("the route has run") })
	s := &Server{streams: t.Context(), config: Config{RequestBodyLimit: 2}}
	s.routes.Store(new(http.Handler(route)))
	require.Regexp(t, `^413 .*"changed":"maybe"`, sendWithKey(s.handler(), "k", "POST", "/", "tea"))

	for want, body := range map[int]io.Reader{400: iotest.ErrReader(io.ErrUnexpectedEOF), 413: bytes.NewReader(make([]byte, leastBodyLimit+1))} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", body)
		r.Header.Set("Idempotency-Key", "k")
		route(w, r)
		require.Equal(t, want, w.Code)
		require.Contains(t, w.Body.String(), `"changed":"maybe"`)
	}
}

func TestByRequestWorksWhileAMemberIsDown(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := newTables(t, "durable", 2)
		send := func(member int, key string) string {
			return sendWithKey(g.server(member), key, "POST", "/by-request/"+key, "")
		}
		require.Equal(t, "200 [0]", send(0, "early"))
		require.Equal(t, "200 [0]", send(1, "early"))

		g.start(2)
		time.Sleep(time.Minute)
		require.Equal(t, "200 [1]", send(0, "complete"))
		require.Equal(t, "200 [1]", send(1, "complete"))

		_, err := g.nodes[1].Load().Snapshot(t.Context())
		require.NoError(t, err)
		for i := range 3 {
			g.stop(i)
		}
		g.start(0)
		g.start(1)
		// The first call begins before its member has replayed the log.
		for member := range 2 {
			result, err := g.nodes[member].Load().Apply(t.Context(), fmt.Append(nil, member), node.OnceByRequest("k", time.Time{}, nil))
			require.NoError(t, err)
			require.Equal(t, 2, result.Value)
		}
		for member := range 2 {
			require.Equal(t, "200 [1]", send(member, "complete"))
		}
	})
}

func TestRequestHashGolden(t *testing.T) {
	require.Equal(t, "05e83540f95d3b769261c1a9166ef737d186c5c71ba39d8cb2abc727bac809c3",
		hex.EncodeToString(hashRequest(httptest.NewRequest("POST", "/a%2Fb?c=d", nil), []byte("tea"))))
}
