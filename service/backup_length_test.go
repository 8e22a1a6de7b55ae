package service

import (
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestBackupHasALength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, typed.New[struct{ Count int }]().NewMachine).Node("n1")
		routes := behindServer(t, Config{}, admin.Handler(n, admin.WithAuthorize(func(*http.Request) error { return nil })))
		var length string
		client, server := net.Pipe()
		bubble.ServeConn(server, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			routes.ServeHTTP(w, r)
			length = w.Header().Get("Content-Length")
		}))

		_, err := io.WriteString(client, "POST /backup HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n")

		require.NoError(t, err)
		response, err := io.ReadAll(client)
		require.NoError(t, err)
		require.Contains(t, string(response), "200 OK")
		require.NotEmpty(t, length)
	})
}
