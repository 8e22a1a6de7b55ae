//go:build unix

package chaos

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the functions that a program plugs into its member, and the checks that they work after faults.

// bufferingListener wraps connections as a multiplexer such as cmux does, so that they are no TCP connections anymore.
type bufferingListener struct{ net.Listener }

type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

func (l bufferingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return bufferedConn{c, bufio.NewReader(c)}, nil
}

const (
	tokenKey    = "chaos-token"
	intercepted = "the interceptor has admitted a stream"
)

func sendToken(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return next(metadata.AppendToOutgoingContext(ctx, tokenKey, "yes"), desc, conn, method, options...)
}

// sendTokenWithCall is for the calls that fetch snapshots. They are unary for the client, but streams for the server.
func sendTokenWithCall(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	return next(metadata.AppendToOutgoingContext(ctx, tokenKey, "yes"), method, request, reply, conn, options...)
}

// demandToken refuses the streams that lack the token, and hands on the others in a wrapper.
func demandToken(logger *slog.Logger) grpc.StreamServerInterceptor {
	logOnce := sync.OnceFunc(func() { logger.Info(intercepted) })
	return func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if len(metadata.ValueFromIncomingContext(stream.Context(), tokenKey)) == 0 {
			return status.Error(codes.Unauthenticated, "no token")
		}
		logOnce()
		return next(server, struct{ grpc.ServerStream }{stream})
	}
}

var errNoTransfers = fmt.Errorf("%w: n1 may not move the leadership", raft.ErrNotAllowed)

func authorize(r node.Request) error {
	if r.From == "n1" && r.Action == node.ActionTransfer {
		return errNoTransfers
	}
	return node.AuthorizeMembers(r)
}

// AdminRequest is a GET request to package admin. While it is served, the function of WithReady fails if Draining is set.
type AdminRequest struct {
	URL      string
	Draining bool
}

func (m *Member) Admin(r AdminRequest, code *int) error {
	handler := admin.Handler(m.node, admin.WithHosts("admin.test"), admin.WithReady(func() error {
		if r.Draining {
			return errors.New("draining")
		}
		return nil
	}))
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, r.URL, nil))
	*code = response.Code
	return nil
}

// checkAdmin requires that every member is ready unless it drains, and answers only under its own name.
func (g *group) checkAdmin() error {
	for _, h := range g.hosts {
		for request, succeeds := range map[AdminRequest]bool{
			{URL: "http://other.test/readyz"}:                 true,
			{URL: "http://other.test/readyz", Draining: true}: false,
			{URL: "http://admin.test/status"}:                 true,
			{URL: "http://other.test/status"}:                 false,
		} {
			var code int
			if err := h.call("Admin", request, &code); err != nil || (code == http.StatusOK) != succeeds {
				return fmt.Errorf("%s answers %+v with %d, %v", h.name, request, code, err)
			}
		}
	}
	return nil
}

// checkPublishedLeader requires that the shared servers' health services name the leader, and nobody else.
func (g *group) checkPublishedLeader() error {
	var serving []raft.PeerID
	for _, h := range g.hosts {
		answer, err := h.askHealth("raft.leader/default")
		if err != nil {
			return fmt.Errorf("the health service of %s: %w", h.name, err)
		}
		if answer.Status == healthpb.HealthCheckResponse_SERVING {
			serving = append(serving, h.settings.Self.ID)
		}
	}
	if leader := g.hosts[0].status().Leader; !slices.Equal(serving, []raft.PeerID{leader}) {
		return fmt.Errorf("%q leads, but the health services name %q", leader, serving)
	}
	return nil
}

func (h *host) askHealth(service string) (*healthpb.HealthCheckResponse, error) {
	config, err := tlsConfig(h.settings)
	require.NoError(h.t, err)
	conn, err := grpc.NewClient("passthrough:///"+h.settings.Self.Addr, grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return h.dial() }))
	require.NoError(h.t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(h.t.Context(), callTimeout)
	defer cancel()
	return healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
}

// checkAuthorize requires that the leader refuses a transfer that n1 asks for.
func (g *group) checkAuthorize() error {
	n1 := g.hosts[0]
	to := n1.settings.Self.ID
	if n1.status().Leader == to {
		to = g.next(n1).settings.Self.ID // a leader needs no permission, so let n1 step down first
	}
	if err := n1.call("Transfer", to, nil); err == nil || !strings.Contains(err.Error(), "n1 may not") {
		return fmt.Errorf("the transfer by n1 was not refused: %v", err)
	}
	return nil
}
