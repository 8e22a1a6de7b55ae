package cluster

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestRelayedBackupHasALengthUnlessItIsEncoded(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() })
		d := r.deskAt("n1")
		group := answerTo[adminjson.ClusterGroup](d, "GET /cluster/group?name=a").Group

		for _, isEncoded := range []bool{false, true} {
			var length string
			client, server := net.Pipe()
			bubble.ServeConn(server, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isEncoded {
					w.Header().Set("Content-Encoding", "gzip")
				}
				d.handler.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
				length = w.Header().Get("Content-Length")
			}))

			_, err := fmt.Fprintf(client, "POST /~n2/backup?group=%s HTTP/1.0\r\n\r\n", group)

			require.NoError(t, err)
			response, err := io.ReadAll(client)
			require.NoError(t, err)
			require.Contains(t, string(response), "200 OK")
			require.Equal(t, isEncoded, length == "")
		}
	})
}
