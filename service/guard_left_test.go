package service

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/audit"
)

func TestAnAbandonedReadIsRefusedWithoutAWarning(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	// No socket has the listener's address at both ends, so the client looks like one that has closed its connection.
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, l.Addr())
	for method, isLogged := range map[string]bool{http.MethodGet: false, http.MethodPost: true} {
		r := httptest.NewRequestWithContext(ctx, method, "/status", nil)
		r.RemoteAddr = l.Addr().String()
		var lines bytes.Buffer

		refusal := new(Config).checkUser(r)
		audit.New(slog.New(slog.NewTextHandler(&lines, nil))).Refusal(r, refusal)

		require.Error(t, refusal)
		require.Equal(t, isLogged, lines.Len() > 0, method)
	}
}
