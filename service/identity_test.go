package service

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestAnotherGroupAtAReusedAddressRunsNoRoute(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		own, other := newAddressed(t, 3, true), newAddressed(t, 3, true)
		own.handle("/visit/{$}", func(_ http.ResponseWriter, r *http.Request) { assert.Empty(t, r.Header.Get("Raft-Group")) })
		other.handle("/visit/{$}", func(http.ResponseWriter, *http.Request) { t.Error("the other group has got a request") })
		c := own.clientOfFounders()
		use := func() {
			for range 15 {
				require.Equal(t, 200, statusOf(c.Post("/visit/", "", nil)))
				require.Equal(t, 200, statusOf(c.Get("/visit/")))
				time.Sleep(time.Second)
			}
		}
		use()
		time.Sleep(time.Minute)
		c.CloseIdleConnections()
		copy(own.servers[:2], other.servers)
		use()
	})
}

func TestAProgramsOwnGroupHeaderPassesBothWays(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		own, other := newAddressed(t, 3, false), newAddressed(t, 3, false)
		own.handle("/visit/{$}", func(w http.ResponseWriter, r *http.Request) {
			assert.Empty(t, r.Header.Values("Jraft-Group"))
			w.Header()["Raft-Group"] = append(r.Header.Values("Raft-Group"), "seen")
		})
		other.handle("/visit/{$}", func(http.ResponseWriter, *http.Request) { t.Error("the other group has got a request") })
		c := own.clientOfFounders()
		use := func() {
			for _, values := range [][]string{{"orders"}, nil, {"orders.eu"}, {"users.eu", "b"}} {
				for _, method := range []string{"POST", "GET", "GET", "GET"} {
					r, _ := http.NewRequest(method, "/visit/", nil)
					r.Header["Raft-Group"] = values
					response, err := c.Do(r)
					require.NoError(t, err)
					require.NoError(t, response.Body.Close())
					require.Equal(t, append(values, "seen"), response.Header.Values("Raft-Group"))
					time.Sleep(time.Second)
				}
			}
		}
		use()
		time.Sleep(time.Minute)
		c.CloseIdleConnections()
		copy(own.servers[:2], other.servers)
		use()
	})
}

func TestOnlyTheLibrarysValuesOfTheGroupHeaderAreChecked(t *testing.T) {
	own, other := formatIdentity("shop", 1), formatIdentity("shop", 2)
	for name, c := range map[string]struct {
		sent, routed []string
		status       int
		named        string
	}{
		"a caller without package client": {[]string{"orders"}, []string{"orders"}, 200, ""},
		"a client asks":                   {[]string{"?"}, nil, 200, own},
		"a client expects this group":     {[]string{other + "," + own}, nil, 200, own},
		"a client expects another":        {[]string{other}, nil, 421, own},
		"a client beside the program":     {[]string{own, "orders"}, []string{"orders"}, 200, own},
	} {
		s, w, r := &Server{streams: t.Context()}, httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		s.identity.cached.Store(&own)
		var routed []string
		s.routes.Store(new(http.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { routed = r.Header["Raft-Group"] }))))
		r.Header["Raft-Group"] = c.sent
		s.handler().ServeHTTP(w, r)
		require.Equal(t, c.status, w.Code, name)
		require.Equal(t, c.routed, routed, name)
		require.Equal(t, c.named, w.Header().Get("Raft-Group"), name)
	}
}
