package service

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/bridge"
)

// Closing the server stands in for a crash, after which the kernel closes the connection in the same way.
func TestADownloadOverHTTP10FailsIfTheProcessEnds(t *testing.T) {
	backup := strings.Repeat("a", 1<<20)
	for _, ends := range []bool{false, true} {
		s, url := listen(t, Config{Password: "a password of some length"})
		s.HandleAdmin(func(...admin.Option) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				assert.True(t, bridge.Resets(r.Context()), "package admin would refuse the archive of a Host")
				_, _ = io.WriteString(w, backup)
				if ends {
					<-r.Context().Done()
				}
			})
		})
		conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, err = io.WriteString(conn, "POST /raft/backup HTTP/1.0\r\n\r\n")
		require.NoError(t, err)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		require.Equal(t, 200, response.StatusCode)

		if ends {
			require.NoError(t, s.Close())
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		require.Equal(t, ends, err != nil, "%d bytes, error: %v", len(body), err)
		require.True(t, ends || len(body) == len(backup))
	}
}
