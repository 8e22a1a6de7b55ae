package grpctransport

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// clientCredentials fetch the current TLS configuration from source for each new connection. If source is nil, they
// use no TLS.
type clientCredentials struct {
	credentials.TransportCredentials
	source mesh.TLSSource
	route  mesh.Route
}

func newClientCredentials(source mesh.TLSSource, route mesh.Route) credentials.TransportCredentials {
	if source == nil {
		return clientCredentials{insecure.NewCredentials(), nil, route}
	}
	return clientCredentials{credentials.NewTLS(&tls.Config{}), source, route}
}

// ClientHandshake implements credentials.TransportCredentials.
func (c clientCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (
	net.Conn, credentials.AuthInfo, error) {
	current := c.TransportCredentials
	var names *nameVerifier
	if c.source != nil {
		config, err := c.source.Client()
		if err != nil {
			return nil, nil, err
		}
		if names = newNameVerifier(config, authority); names != nil {
			config = names.handshakeConfig()
		}
		current = credentials.NewTLS(config)
	}
	conn, info, err := current.ClientHandshake(ctx, authority, c.route.Counting(raw))
	if err != nil {
		return nil, nil, mesh.ExplainTLS(err)
	}
	if verified, ok := info.(credentials.TLSInfo); ok && names != nil {
		verified.State.VerifiedChains = names.chains
		info = verified
	}
	return &dialedConn{Conn: conn}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (c clientCredentials) Clone() credentials.TransportCredentials {
	return clientCredentials{c.TransportCredentials.Clone(), c.source, c.route}
}

// certificateReporter adds the field of [mesh.ReportCertificate] to the headers of a stream. Credentials are gRPC's only
// way to compute a header after the TLS handshake.
type certificateReporter struct{}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (certificateReporter) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	request, _ := credentials.RequestInfoFromContext(ctx)
	info, ok := request.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return nil, nil
	}
	key, value := mesh.ReportCertificate(&info.State)
	return map[string]string{key: value}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (certificateReporter) RequireTransportSecurity() bool { return false }
