package cluster

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/relay"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// browse sends a browser's request for a page, and requires its status.
func (d desk) browse(code int, url string) *httptest.ResponseRecorder {
	d.t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(d.minute(), http.MethodGet, url, nil)
	r.Header.Set("Accept", "text/html,*/*")
	d.handler.ServeHTTP(w, r)
	require.Equal(d.t, code, w.Code, "%s: %s", url, w.Body)
	return w
}

func TestBrowserGetsAPageWhereOthersGetAnError(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() })
		d := r.deskAt("n1")
		g := answerTo[adminjson.ClusterGroups](d, "GET /cluster/groups").Groups[0]
		query := "/?group=" + string(g.Group)

		d.browse(http.StatusOK, query)
		require.Equal(t, "./~"+string(g.Leader)+query, d.browse(http.StatusSeeOther, "/?group=a").Header().Get("Location"))
		require.Equal(t, "./?prefix=b%26", d.browse(http.StatusSeeOther, "/?group=b%26").Header().Get("Location"))
		d.send(http.StatusNotFound, "GET /?group=a")

		r.kill("n3")
		for url, file := range map[string]string{"/~n3" + query: "page.js", "/~n3/directory/": "page.js", "/~n9/": "host.js"} {
			require.Contains(t, d.browse(http.StatusOK, url).Body.String(), file)
		}
		d.send(http.StatusOK, "GET /~n3/page.js")
		d.send(http.StatusServiceUnavailable, "GET /~n3"+query)
		require.Equal(t, "./../../", d.browse(http.StatusServiceUnavailable, "/~n3/directory/status").Header().Get("Raft-Cluster-Page"))
	})
}

func TestPageRefusesWhatTheClusterUndoes(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		d := r.deskAt("n1")
		d.send(http.StatusOK, "POST /cluster/drain?id=n3&leaders=true")
		group := func() adminjson.ClusterGroup {
			return answerTo[adminjson.ClusterGroups](d, "GET /cluster/groups").Groups[0]
		}
		r.eventually("all is well, and n3 leads nothing", func() bool { return r.verdictAt("n2").OK() && group().Leader != "n3" })
		press := func(code int, url string) string {
			w, request := httptest.NewRecorder(), httptest.NewRequestWithContext(r.minute(), http.MethodPost, url, nil)
			request.Header.Set(relay.PageHeader, "true")
			d.handler.ServeHTTP(w, request)
			require.Equal(t, code, w.Code, "%s: %s", url, w.Body)
			return w.Body.String()
		}
		transfer := "/transfer?to=n3&group=" + string(group().Group)

		require.Contains(t, press(http.StatusConflict, "/~n2"+transfer), "keeps leaders off n3")
		require.Contains(t, press(http.StatusConflict, "/~n2/directory/members?demote=n3"), "the autopilot would undo the change")

		d.send(http.StatusOK, "POST /cluster/pause")
		press(http.StatusOK, transfer)
	})
}
