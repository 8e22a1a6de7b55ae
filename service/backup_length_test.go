package service

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Package admin must not take the server's own wrapper of the ResponseWriter for middleware that may compress.
func TestBackupHasALengthForAClientThatAcceptsGzip(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, typed.New[struct{ Count int }]().NewMachine).Node("n1")
		routes := admin.Handler(n, admin.WithAuthorize(func(*http.Request) error { return nil }))
		r, w := httptest.NewRequestWithContext(t.Context(), "POST", "/backup", nil), httptest.NewRecorder()
		r.Header.Set("Accept-Encoding", "gzip")

		behindServer(t, Config{}, routes).ServeHTTP(w, r)

		require.Equal(t, http.StatusOK, w.Code, w.Body)
		require.EqualValues(t, w.Body.Len(), w.Result().ContentLength)
	})
}
