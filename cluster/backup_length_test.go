package cluster

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestRelayedBackupHasALengthUnlessMiddlewareMayCompress(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() })
		d := r.deskAt("n1")
		group := answerTo[adminjson.ClusterGroup](d, "GET /cluster/group?name=a").Group

		for _, c := range []struct {
			accepted, encoding string
			hasLength          bool
		}{{"", "", true}, {"gzip", "", false}, {"", "gzip", false}} {
			request := httptest.NewRequestWithContext(r.minute(), "POST", "/~n2/backup?group="+string(group), nil)
			request.Header.Set("Accept-Encoding", c.accepted)
			w := httptest.NewRecorder()
			w.Header().Set("Content-Encoding", c.encoding)

			d.handler.ServeHTTP(struct{ http.ResponseWriter }{w}, request)

			require.Equal(t, http.StatusOK, w.Code, w.Body)
			require.Equal(t, c.hasLength, w.Result().ContentLength == int64(w.Body.Len()), "%+v", c)
		}
	})
}
