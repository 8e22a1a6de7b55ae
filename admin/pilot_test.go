package admin_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestPilotHandlerServesBeforeThereIsAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := transport.NewNetwork(1).Transport("n1:1")
		defer port.Close()
		p, err := autopilot.Launch(t.Context(), node.Options{
			ID: "n1", Dir: t.TempDir(), StateMachine: stateless{}, Transport: port,
			Bootstrap: node.BootstrapNever, Logger: slog.New(slog.DiscardHandler),
		}, autopilot.Options{Seeds: []string{"n1:1"}, Expect: 1, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		defer p.Stop(context.Background())
		var refusal error
		h := admin.PilotHandler(p, admin.WithAuthorize(func(*http.Request) error { return refusal }))
		want := func(method, path string, code int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
			require.Equal(t, code, w.Code, "%s %s: %s", method, path, w.Body)
			require.Contains(t, w.Body.String(), text)
		}

		time.Sleep(time.Second)
		want("GET", "/status", 200, `"autopilot": "no seed knows of a group`)
		want("GET", "/status", 200, `"seeking": true`)
		want("GET", "/", 200, `id="autopilot"`)
		want("GET", "/page.js", 200, "autopilot")
		want("POST", "/snapshot", 503, `"changed": "no"`)
		want("POST", "/bootstrap?timeout=1s", 504, "there is no group yet")
		refusal = errors.New("who are you")
		want("GET", "/healthz", 200, "true")
		want("GET", "/readyz", 503, "does not run yet")
		want("GET", "/status", 403, "who are you")
		want("GET", "/members", 403, "who are you")
		want("POST", "/bootstrap", 403, "who are you")

		refusal = nil
		want("POST", "/bootstrap", 200, `"addr": "n1:1"`)
		time.Sleep(5 * time.Second)
		want("GET", "/readyz", 200, "true")
		want("GET", "/status", 200, `"autopilot": "the group has 1 voters and should have 3`)
		want("POST", "/bootstrap", 200, `"role": "leader"`)
		want("POST", "/snapshot", 200, "index")
	})
}

func TestBootstrapAnswersWhenTheGroupHasALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, seeds := transport.NewNetwork(1), []string{"n1:1", "n2:1", "n3:1"}
		var p *autopilot.Pilot
		for _, addr := range seeds {
			port := network.Transport(addr)
			defer port.Close()
			var err error
			p, err = autopilot.Launch(t.Context(), node.Options{
				ID: raft.PeerID(addr[:2]), Dir: t.TempDir(), StateMachine: stateless{}, Transport: port,
				Bootstrap: node.BootstrapNever, Logger: slog.New(slog.DiscardHandler),
			}, autopilot.Options{Seeds: seeds, Expect: 3, Admit: autopilot.AdmitAll})
			require.NoError(t, err)
			defer p.Stop(context.Background())
		}
		h := admin.PilotHandler(p, admin.WithAuthorize(func(*http.Request) error { return nil }))

		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("POST", "/bootstrap", nil))

		require.Equal(t, 200, w.Code, w.Body)
		require.NotEmpty(t, p.Node().Status().Leader.ID)
	})
}
