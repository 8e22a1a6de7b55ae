package grpctransport

import (
	"crypto/tls"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func noNames(tls.ConnectionState) ([]raft.PeerID, error) { return nil, nil }

func TestOptionsAreChecked(t *testing.T) {
	for _, c := range []struct {
		wants string
		opt   Option
	}{
		{"nil Option", nil},
		{"cluster id", WithCluster("a b")},
		{"WithTLS", WithTLS(nil, nil)},
		{"WithTLS", WithTLS(nil, &tls.Config{})},
		{"WithTLS", WithTLS(&tls.Config{}, nil)},
		{"WithTLSFunc", WithTLSFunc(nil)},
		{"WithIdentity needs", WithIdentity(nil)},
		{"needs WithTLS", WithIdentity(noNames)},
		{"WithMaxConnections", WithMaxConnections(0)},
		{"WithDialer", WithDialer(nil)},
		{"WithServer needs", WithServer(nil)},
		{"WithServerOptions", WithServerOptions(grpc.MaxHeaderListSize(1<<20), nil)},
		{"WithDialOptions", WithDialOptions(nil, grpc.WithUserAgent("x"))},
		{"MaxMessageBytes", WithMaxMessageBytes(0)},
		{"MaxMessageBytes", WithMaxMessageBytes(10)},
		{"QueueBytes", WithMaxMessageBytes(128 << 20)},
		{"QueueBytes", WithQueueBytes(1 << 10)},
		{"QueueBytes", WithQueueBytes(0)},
	} {
		tr, err := Listen(local, c.opt)
		require.ErrorContains(t, err, c.wants)
		require.Nil(t, tr)
	}
	s := grpc.NewServer()
	_, err := Listen(local, WithServer(s), WithServerOptions(grpc.MaxHeaderListSize(1<<20)))
	require.ErrorContains(t, err, "WithServerOptions has no effect")
	_, err = Listen(local, WithServer(s), WithMaxConnections(10))
	require.ErrorContains(t, err, "WithMaxConnections has no effect")
	require.Empty(t, s.GetServiceInfo(), "the server is unchanged")
}

func TestOptionsAreUsed(t *testing.T) {
	tr := open(t, local, WithCluster("c"), WithAdvertise("peer.example:9000"))
	require.Equal(t, "peer.example:9000", tr.Addr())
	err := tr.Register(transport.Member{Cluster: "d", Group: "g", ID: "A"}, &meshtest.Inbox{})
	require.ErrorIs(t, err, raft.ErrWrongCluster)
	_, err = Listen(open(t, local).Addr())
	require.ErrorContains(t, err, "bind")
}

func TestNilLoggerIsQuiet(t *testing.T) {
	a := open(t, local, WithCluster("c"), WithLogger(nil), WithServerOptions(), WithDialOptions())
	b := open(t, local, WithCluster("another"))
	meshtest.Until(t, func() bool {
		a.Send(b.Addr(), meshtest.Heartbeat(1))
		return a.Stats().Peers[b.Addr()].Failures > 0
	}, "an attempt fails, and would be logged")
}

func TestUnspecifiedAddressIsLogged(t *testing.T) {
	for _, c := range []struct {
		addr, advertise string
		warns           int
	}{
		{":0", "", 1},
		{"0.0.0.0:0", "", 1},
		{"[::]:0", "", 1},
		{local, ":7000", 1},
		{local, "0.0.0.0:7000", 1},
		{local, "", 0},
		{"localhost:0", "", 0},
		{":0", "peer.example:9000", 0},
		{":0", "[fe80::1%eth0]:9000", 0},
	} {
		var logs meshtest.Log
		tr := open(t, c.addr, WithAdvertise(c.advertise), WithPlaintext(), WithLogger(logs.Logger()))
		require.Equal(t, c.warns, logs.Count("level=WARN"), "%+v", c)
		require.Equal(t, c.warns, logs.Count("WithAdvertise"), "%+v", c)
		require.NotEmpty(t, tr.Addr())
	}
}
