package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service"
)

// flaky is an http.RoundTripper on which each request takes three attempts. The first reaches a member that has
// stopped, and the response to the second is lost.
type flaky struct {
	stopped, running http.ServeMux
	attempts, status int
}

func (f *flaky) RoundTrip(r *http.Request) (*http.Response, error) {
	f.attempts++
	w, member := httptest.NewRecorder(), &f.running
	if f.attempts == 1 {
		member = &f.stopped
	}
	member.ServeHTTP(w, r)
	f.status = w.Code
	if f.attempts == 2 {
		return nil, io.ErrUnexpectedEOF
	}
	return w.Result(), nil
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
			synctest.Test(t, func(t *testing.T) {
				g, network := rafttest.New(t, 3, app.NewMachine), new(flaky)
				g.Leader()
				routes(g.Node("n1"), &network.stopped)
				routes(g.Node("n2"), &network.running)
				g.Crash("n1")
				g.Leader()
				transport := client.New("http://users")
				transport.Base = network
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
					id, err := call(t.Context(), &http.Client{Transport: transport}, want.procedure, want.name)
					if id != want.id || !hasStatus(err, want.status) || network.status != want.status || network.attempts < 3 {
						t.Errorf("got %d, %v with status %d after %d attempts, want %+v", id, err, network.status, network.attempts, want)
					}
				}
			})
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
