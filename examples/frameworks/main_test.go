package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
)

// flaky is an http.RoundTripper on which each request takes three attempts. The first reaches a member that has
// stopped, and the response to the second is lost.
type flaky struct {
	stopped http.ServeMux
	// running is the address of a service.Server, which gives each command the key of its request.
	running          string
	attempts, status int
}

func (f *flaky) RoundTrip(r *http.Request) (*http.Response, error) {
	f.attempts++
	if f.attempts == 1 {
		w := httptest.NewRecorder()
		f.stopped.ServeHTTP(w, r)
		return w.Result(), nil
	}
	r = r.Clone(r.Context())
	r.URL.Host, r.Close = f.running, true
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	f.status = response.StatusCode
	if f.attempts == 2 {
		return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
	}
	return response, nil
}

// serve runs a group of one until the test ends, and returns its address.
func serve(t *testing.T) string {
	config := service.Config{Name: "users", HTTP: "127.0.0.1:0", Node: node.Options{Logger: slog.New(slog.DiscardHandler)}}
	server, err := config.ListenHTTP()
	if err != nil {
		t.Fatal(err)
	}
	link := transport.NewNetwork(1).Transport("n1:1")
	t.Cleanup(func() { _ = link.Close() })
	n, err := node.Start(node.Options{ID: "n1", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		StateMachine: app.NewMachine(), Transport: link, Logger: config.Node.Logger})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	routes(n, mux)
	ended := make(chan error)
	go func() { ended <- server.Serve(t.Context(), n, mux) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return strings.TrimSuffix(strings.TrimPrefix(server.AdminURL(), "http://"), "/raft")
}

func viaHuma(ctx context.Context, c *http.Client, procedure, name string) (int64, error) {
	if procedure == findProcedure {
		user, err := client.Call[User](ctx, c, "GET", "/users/"+name, nil)
		return user.ID, err
	}
	user, err := client.Call[User](ctx, c, "POST", "/users", map[string]string{"name": name})
	return user.ID, err
}

func viaConnect(ctx context.Context, c *http.Client, procedure, name string) (int64, error) {
	stub := connect.NewClient[wrapperspb.StringValue, wrapperspb.Int64Value](c, "http://users"+procedure)
	response, err := stub.CallUnary(ctx, connect.NewRequest(wrapperspb.String(name)))
	if err != nil {
		return 0, err
	}
	return response.Msg.Value, nil
}

// hasStatus reports whether a caller of either library can tell the status from err.
func hasStatus(err error, status int) bool {
	if err == nil {
		return status == http.StatusOK
	}
	if failure, ok := errors.AsType[*client.StatusError](err); ok {
		return failure.Status == status
	}
	return connect.CodeOf(err) == codes[status]
}

func TestStatusesAndRetries(t *testing.T) {
	for name, call := range map[string]func(context.Context, *http.Client, string, string) (int64, error){
		"huma": viaHuma, "connect": viaConnect,
	} {
		t.Run(name, func(t *testing.T) {
			network := &flaky{running: serve(t)}
			routes(nil, &network.stopped)
			members := client.New("http://users")
			members.Base = network
			for _, want := range []struct {
				procedure, name string
				status          int
				id              int64
			}{
				{findProcedure, "ann", 404, 0},
				{signUpProcedure, "ann", 200, 1},
				{signUpProcedure, "ann", 409, 0},
				{signUpProcedure, "bob", 200, 2},
				{findProcedure, "ann", 200, 1},
			} {
				network.attempts = 0
				id, err := call(t.Context(), &http.Client{Transport: members}, want.procedure, want.name)
				if id != want.id || !hasStatus(err, want.status) || network.status != want.status || network.attempts < 3 {
					t.Errorf("got %d, %v with status %d after %d attempts, want %+v", id, err, network.status, network.attempts, want)
				}
			}
		})
	}
}

func TestOpenAPIAndMalformedBodies(t *testing.T) {
	mux := http.NewServeMux()
	routes(nil, mux) // None of these requests reaches the member.
	server := httptest.NewServer(mux)
	defer server.Close()
	if _, err := client.Call[struct{}](t.Context(), server.Client(), "GET", server.URL+"/docs", nil); err != nil {
		t.Error(err)
	}
	spec, err := client.Call[json.RawMessage](t.Context(), server.Client(), "GET", server.URL+"/openapi.json", nil)
	if !strings.Contains(string(spec), `"/users/{name}"`) || !strings.Contains(string(spec), `"changed"`) {
		t.Errorf("the description lacks a route, or the body of a failure: %s, %v", spec, err)
	}
	for _, path := range []string{"/users", signUpProcedure} {
		if _, err := client.Call[User](t.Context(), server.Client(), "POST", server.URL+path, 7); !hasStatus(err, 400) {
			t.Errorf("a malformed body for %s gets %v", path, err)
		}
	}
}

func TestConnectSendsTheNearestStatus(t *testing.T) {
	for status, want := range map[int]int{401: 401, 403: 403, 410: 400, 413: 400, 418: 400, 422: 400, 429: 429, 500: 500, 599: 500} {
		handler := connect.NewUnaryHandler(findProcedure, func(context.Context, *nameRequest) (*idResponse, error) {
			return nil, service.Error(status, "refused")
		}, connect.WithInterceptors(connect.UnaryInterceptorFunc(keepStatus)))
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", findProcedure, strings.NewReader(`"ann"`))
		r.Header.Set("Content-Type", "application/json")
		handler.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%d is sent as %d, want %d", status, w.Code, want)
		}
	}
}
