package mesh_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// The tests of this package run on both public transports.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func long(t *testing.T) {
	t.Helper()
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("takes seconds: set JRAFT_LONG=1")
	}
}

const local = "127.0.0.1:0"

// public is what both transports export.
type public interface {
	transport.Transport
	transport.Connector
	transport.Diagnoser
	CheckAddr(addr string) error
	ListenerError() error
}

// Transport is a public transport, and its inside.
type Transport struct {
	public
	mesh *mesh.Transport
}

func (t *Transport) Stats() mesh.Stats { return t.mesh.Stats() }

type carrier struct {
	name, preface string
	listen        func(addr string, opts ...mesh.Option) (*Transport, error)
	dial          func(ctx context.Context, addr string) (net.Conn, error)
}

var (
	overGRPC = carrier{"grpc", mesh.HTTP2Preface, adapt(grpctransport.Listen), dialSocket}
	overTCP  = carrier{"tcp", mesh.TCPPreface, adapt(tcptransport.Listen), dialSocket}
	carriers = []carrier{overGRPC, overTCP}
)

func dialSocket(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// adapt lets a public Listen take the options of package mesh, such as shorter time limits.
func adapt[T public, O ~func(P), P any](listen func(string, ...O) (T, error),
) func(string, ...mesh.Option) (*Transport, error) {
	return func(addr string, opts ...mesh.Option) (*Transport, error) {
		tr, err := listen(addr, func(o P) {
			for _, opt := range opts {
				opt(unexported[mesh.Options](o, "shared"))
			}
		})
		if err != nil {
			return nil, err
		}
		return &Transport{tr, unexported[mesh.Transport](tr, "mesh")}, nil
	}
}

// unexported returns a field of type *T. So the public packages export nothing for these tests.
func unexported[T any](pointer any, name string) *T {
	field := reflect.ValueOf(pointer).Elem().FieldByName(name)
	return reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(*T)
}

// onBoth runs a test on each carrier, side by side. Prefer inMemory unless the test needs real sockets.
func onBoth(t *testing.T, test func(t *testing.T, via carrier)) {
	for _, via := range carriers {
		t.Run(via.name, func(t *testing.T) {
			t.Parallel()
			test(t, via)
		})
	}
}

func (via carrier) open(t testing.TB, addr string, opts ...mesh.Option) *Transport {
	t.Helper()
	tr, err := via.listen(addr, append([]mesh.Option{mesh.WithLogger(logtest.Logger(t))}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	return tr
}

// openWith is open with other time limits.
func (via carrier) openWith(t testing.TB, change mesh.Option, opts ...mesh.Option) *Transport {
	t.Helper()
	return via.open(t, local, append(opts, change)...)
}

func TestMismatchesAreNamedOnBothSides(t *testing.T) {
	const (
		isTCP, isGRPC       = "the peer uses tcptransport", "the peer uses gRPC"
		peerLacks, ownLacks = "uses TLS, and the peer does not", "was started without WithTLS"
	)
	secure, plain := mesh.WithTLS(meshtest.TLS(t, "c", "A", "B").Both()), func(*mesh.Options) {}
	for i, c := range []struct {
		from, to         carrier
		fromTLS, toTLS   mesh.Option
		fromSays, toSays string
	}{
		{overTCP, overGRPC, plain, plain, isGRPC, isTCP},
		{overTCP, overGRPC, secure, secure, isGRPC, isTCP},
		{overGRPC, overTCP, plain, plain, isTCP, isGRPC},
		{overGRPC, overTCP, secure, secure, isTCP, isGRPC},
		{overTCP, overTCP, secure, plain, peerLacks, ownLacks},
		{overTCP, overTCP, plain, secure, ownLacks, peerLacks},
		{overGRPC, overGRPC, secure, plain, peerLacks, ownLacks},
		{overGRPC, overTCP, plain, secure, isTCP, peerLacks},
		{overTCP, overGRPC, plain, secure, "same transport and TLS", peerLacks},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			var logs meshtest.Log
			a := c.from.open(t, local, c.fromTLS, mesh.WithCluster("c"), mesh.WithLogger(nil))
			b := c.to.open(t, local, c.toTLS, mesh.WithCluster("c"), mesh.WithLogger(logs.Logger()))
			a.KeepConnected("g", []raft.Peer{{ID: "B", Addr: b.Addr()}})
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				require.ErrorContains(t, a.PeerError(b.Addr()), c.fromSays)
				require.Equal(t, 1, logs.Count(c.toSays))
			}, meshtest.Patience, time.Millisecond)
		})
	}
}
