package admin_test

import (
	"bytes"
	"compress/gzip"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/snapshot"
)

func TestMistypedChangesAreRefused(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(g.Leader())
		before := n.Status().Configuration
		for query, cause := range map[string]string{
			"remove=n3&if-index=":             "if-index",
			"remove=n3&if-index=1&if-index=2": "if-index",
			"remove=n3&add=":                  "id=host:port",
			"learner=n4=a:1&replace=":         "id=host:port",
			"add=n4=a:70000":                  "65535",
			"learner=n4=a:$PORT":              "not expanded",
			"learner=n4=a:1,n5=a:1":           "same address",
			"addr=n3=a%1b:1":                  "unprintable",
		} {
			r := send(t, n, "POST /members?"+query, nil, anybody)
			require.Equal(t, 400, r.Code, query)
			require.Contains(t, r.body["error"], cause)
		}
		require.Equal(t, before, n.Status().Configuration)

		r := send(t, n, "POST /members?learner=n4+=+a:1,+n5=b:1,%0d", nil, anybody)
		require.Equal(t, threeVoters+", n4 learner, n5 learner", members(r))
	})
}

func TestRestoreHandlesEachUploadEncoding(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(g.Leader())
		var plain, packed bytes.Buffer
		_, err := n.Backup(t.Context(), &plain)
		require.NoError(t, err)
		curl := func(body string) *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/restore", strings.NewReader(body))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			admin.Handler(n, anybody).ServeHTTP(w, r)
			return w
		}
		z := gzip.NewWriter(&packed)
		_, _ = z.Write(plain.Bytes())
		require.NoError(t, z.Close())

		asText := strings.NewReplacer("\x00", "", "\r", "", "\n", "") // what curl -d @FILE sends
		for _, backup := range []string{plain.String(), packed.String()} {
			require.Equal(t, 200, curl(backup).Code)
			require.Equal(t, 400, curl(backup[:len(backup)-20]).Code)
			w := curl(asText.Replace(backup))
			require.Equal(t, 400, w.Code)
			require.Contains(t, w.Body.String(), "--data-binary")
			require.NotContains(t, w.Body.String(), "newer")
		}
	})
}

func TestForeignHostsAreRefused(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n, hosts := g.Node(g.Leader()), admin.WithHosts("n1.test:8080")
		for host, code := range map[string]int{
			"n1.test": 200, "N1.test.:80": 200, "localhost:80": 200, "10.0.0.1": 200, "[::1]:80": 200,
			"other.test": 403, "n1.test.other.test": 403, "10.0.0.1.other.test:80": 403,
		} {
			at := " http://" + host
			require.Equal(t, code, send(t, n, "POST"+at+"/snapshot", nil, hosts, anybody).Code, host)
			require.Equal(t, code, send(t, n, "GET"+at+"/status", nil, hosts).Code, host)
			require.Equal(t, 200, send(t, n, "GET"+at+"/healthz", nil, hosts).Code, host)
		}
	})
}

func TestProgressOfAnAdditionIsReported(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(g.Leader())
		go n.ChangePeers(t.Context(), node.Add(raft.Peer{ID: "n4", Addr: "silent:1"}))
		time.Sleep(time.Second)
		require.Equal(t, map[string]any{"n4": 0.0}, send(t, n, "GET /status", nil).body["caught_up_to"])
	})
}

// ownFormat is a snapshot store whose backups may have another format.
type ownFormat struct{ snapshot.Store }

func TestBackupOfAnotherFormatIsNotCalledUnusable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, newText, rafttest.WithOptions(func(o *node.Options) { o.Snapshots = ownFormat{o.Snapshots} }))

		r := send(t, g.Node(g.Leader()), "POST /restore", strings.NewReader(strings.Repeat("shelf", 100)), anybody)

		require.Equal(t, 400, r.Code)
		require.Contains(t, r.body["error"], "pass it to Node.Restore")
		require.NotContains(t, r.Body.String(), "use another backup")
	})
}
