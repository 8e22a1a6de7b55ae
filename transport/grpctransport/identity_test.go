package grpctransport

import (
	"crypto/tls"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// checkHealth asks as somebody with that certificate.
func checkHealth(t *testing.T, addr string, client *tls.Config) error {
	cc, err := grpc.NewClient("passthrough:///"+addr,
		grpc.WithTransportCredentials(credentials.NewTLS(client)))
	require.NoError(t, err)
	defer cc.Close()
	_, err = healthpb.NewHealthClient(cc).Check(t.Context(), &healthpb.HealthCheckRequest{})
	if err == nil {
		var stream grpc.ServerStreamingClient[healthpb.HealthCheckResponse]
		stream, err = healthpb.NewHealthClient(cc).Watch(t.Context(), &healthpb.HealthCheckRequest{})
		require.NoError(t, err)
		_, err = stream.Recv()
	}
	return err
}

func TestHealthIsForMembers(t *testing.T) {
	own := WithTLS(meshtest.TLS(t, "c", "B").Both())
	closed, open := open(t, local, WithCluster("c"), own), open(t, local, own, WithOpenHealth())
	nobody, elsewhere := meshtest.TLS(t, "c").Client, meshtest.TLS(t, "d", "A").Client
	for _, config := range []*tls.Config{nobody, elsewhere} {
		err := checkHealth(t, closed.Addr(), config)
		require.Equal(t, codes.PermissionDenied, status.Code(err), "%v", err)
		require.NotContains(t, err.Error(), "raft://c/", "it does not learn the cluster id")
		require.NoError(t, checkHealth(t, open.Addr(), config))
	}
	require.Equal(t, uint64(2), closed.Stats().Refused)
	require.NoError(t, checkHealth(t, closed.Addr(), meshtest.TLS(t, "c", "A").Client))
	bare := meshtest.TLS(t, "c", "A").Client
	bare.Certificates = nil
	for _, tr := range []*Transport{closed, open} {
		require.Equal(t, codes.Unavailable, status.Code(checkHealth(t, tr.Addr(), bare)))
	}
}

// A server configuration that lets anybody in is made stricter, wherever it comes from.
func TestEveryTLSConfigurationRequiresCertificates(t *testing.T) {
	own := meshtest.TLS(t, "c", "B")
	own.Server.ClientAuth = tls.NoClientCert
	lax := own.Server.Clone()
	lax.ClientAuth = tls.RequireAnyClientCert
	own.Server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return lax, nil }
	b := open(t, local, WithCluster("c"), WithTLS(own.Both()), WithOpenHealth())
	bare := meshtest.TLS(t, "c", "A").Client
	bare.Certificates = nil
	require.Error(t, checkHealth(t, b.Addr(), bare))
	ca := meshtest.NewAuthority(t)
	foreign := meshtest.TLS(t, "c", "A").Client
	foreign.Certificates = []tls.Certificate{meshtest.Issue(t, &ca, time.Time{}, "raft://c/A")}
	require.Error(t, checkHealth(t, b.Addr(), foreign))
	require.NoError(t, checkHealth(t, b.Addr(), meshtest.TLS(t, "c", "A").Client))
}

func TestSharedServerBeyondLoopbackNeedsTLS(t *testing.T) {
	server := grpc.NewServer(ServerOptions(DefaultMaxMessageBytes)...)
	_, err := Listen(":0", WithServer(server), WithLogger(nil))
	require.ErrorContains(t, err, "WithPlaintext")
	open(t, ":0", WithServer(server), WithPlaintext())
	server.Stop()
}

func TestWarningsAreLoggedWithoutWithLogger(t *testing.T) {
	var logs meshtest.Log
	before := slog.Default()
	defer slog.SetDefault(before)
	slog.SetDefault(slog.New(slog.NewTextHandler(&logs, nil)))
	open(t, ":0", WithPlaintext(), WithLogger(nil))
	unconfigured, err := Listen(":0", WithPlaintext())
	require.NoError(t, err)
	require.NoError(t, unconfigured.Close())
	require.Equal(t, 1, logs.Count("WithAdvertise"))
	require.Zero(t, logs.Count("level=INFO"))
}
