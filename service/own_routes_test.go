package service

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/raft"
)

func TestARoutesOwnRefusalReachesTheCallerAfterOneRun(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		var runs atomic.Int32
		statuses := map[string]int{"a": 429, "b": 502, "c": 503, "d": 504}
		refuse := func(w http.ResponseWriter, r *http.Request) {
			if runs.Add(1) == 1 {
				body, _ := io.ReadAll(r.Body)
				w.Header().Set("Retry-After", "1")
				http.Error(w, string(body), statuses[r.PathValue("status")])
			}
		}
		b.handle("POST /refuse/{status}", Idempotent(refuse))
		b.handle("POST /undeclared/{status}", refuse)
		c := b.client()
		for name, status := range statuses {
			for body, want := range map[string]int{
				`{"error":"the provider has failed"}`:   status,
				`{"error":"no leader","changed":"no"}`:  200,
				`{"error":"timeout","changed":"maybe"}`: 200,
				`{"message":"no leader"}`:               200,
				"no leader":                             200,
			} {
				runs.Store(0)
				require.Equal(t, want, statusOf(c.Post("/refuse/"+name, "", strings.NewReader(body))), body)

				// This route may have sent commands without the request's context.
				runs.Store(0)
				statusOf(c.Post("/undeclared/"+name, "", strings.NewReader(body)))
				require.Equal(t, status == 429 && want == 200, runs.Load() > 1, "%d %s", status, body)
			}
		}
	})
}

func TestASlowImportOfASmallFileRunsOnce(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		var runs atomic.Int32
		b.handle("POST /import", func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if runs.Add(1) == 1 {
				select {
				case <-time.After(50 * time.Second):
				case <-StreamContext(r).Done():
				}
			}
		})
		importFile := func() int {
			runs.Store(0)
			withoutGetBody := io.MultiReader(strings.NewReader("a small file"))
			require.Equal(t, 200, statusOf(b.client().Post("/import", "", withoutGetBody)))
			return int(runs.Load())
		}
		require.Equal(t, 1, importFile())

		b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		require.Equal(t, 2, importFile(), "a member that is cut off is left")
	})
}

func TestTheServerSendsNoRequestThroughTheProgramsMiddleware(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		s := b.servers[0]
		s.HandleAdmin(func(o ...admin.Option) http.Handler {
			next := admin.Handler(b.Node("n1"), o...)
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				assert.Fail(t, "no client has sent this request", r.URL)
				next.ServeHTTP(w, r)
			})
		})
		time.Sleep(10 * time.Second)
		require.False(t, s.readiness.failing.Load())
		b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		time.Sleep(15 * time.Second)
		require.True(t, s.readiness.failing.Load())
	})
}
