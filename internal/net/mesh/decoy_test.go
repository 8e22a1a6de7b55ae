package mesh_test

import (
	"context"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A decoy accepts the connections of l, but is not the member B.
type decoy func(t *testing.T, via carrier, l net.Listener)

func proxyWithoutBackend(t *testing.T, _ carrier, l net.Listener) {
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
}

func anotherMember(t *testing.T, via carrier, l net.Listener) {
	c := via.open(t, "", mesh.WithListener(l), mesh.WithLogger(nil))
	meshtest.Member(t, c, "c", "C")
}

// listenTwice listens on the same port of 127.0.0.1 and of 127.0.0.2.
func listenTwice(t *testing.T) (first, second net.Listener, port string) {
	for attempt := 0; ; attempt++ {
		first, err := net.Listen("tcp", local)
		require.NoError(t, err)
		_, port, _ = net.SplitHostPort(first.Addr().String())
		second, err := net.Listen("tcp", "127.0.0.2:"+port)
		if err == nil {
			return first, second, port
		}
		require.NoError(t, first.Close())
		require.Less(t, attempt, 10, err)
	}
}

// The first address of B's name accepts connections, but B is at another one.
func TestPeerIsReachedBehindAnAddressThatOnlyAccepts(t *testing.T) {
	slow.Test(t)
	if runtime.GOOS != "linux" && runtime.GOOS != "windows" {
		t.Skip("needs 127.0.0.2")
	}
	right, wrong := net.IPAddr{IP: net.IPv4(127, 0, 0, 1)}, net.IPAddr{IP: net.IPv4(127, 0, 0, 2)}
	for name, c := range map[string]struct {
		decoy   decoy
		records []net.IPAddr
		calls   bool
	}{
		"a proxy, and a second record":              {proxyWithoutBackend, []net.IPAddr{wrong, right}, false},
		"a proxy, and only calls":                   {proxyWithoutBackend, []net.IPAddr{wrong, right}, true},
		"another member, and a second record":       {anotherMember, []net.IPAddr{wrong, right}, false},
		"another member, and the peer's connection": {anotherMember, []net.IPAddr{wrong}, false},
		"another member, and only calls":            {anotherMember, []net.IPAddr{wrong, right}, true},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, via carrier) {
				atRight, atWrong, port := listenTwice(t)
				c.decoy(t, via, atWrong)
				addr := "b.test:" + port
				a := via.open(t, local, mesh.WithLogger(nil),
					func(o *mesh.Options) { o.Times.Ping = 50 * time.Millisecond },
					mesh.WithLookup(func(context.Context, string) ([]net.IPAddr, error) { return c.records, nil }))
				b := via.open(t, "", mesh.WithLogger(nil), mesh.WithListener(atRight), mesh.WithAdvertise(addr))
				meshtest.Member(t, a, "c", "A")
				in := meshtest.Member(t, b, "c", "B")
				meshtest.Serving(t, b, func(context.Context, *transport.Request) ([]byte, error) { return nil, nil })
				if len(c.records) == 1 {
					b.KeepConnected("g", []raft.Peer{{ID: "A", Addr: a.Addr()}})
					meshtest.Until(t, func() bool { return b.Stats().Peers[a.Addr()].Connected }, "B connects to A")
				}
				meshtest.Until(t, func() bool {
					if c.calls {
						_, err := meshtest.Fetch(a, addr)
						return err == nil
					}
					a.Send(addr, meshtest.Heartbeat(1))
					return len(in.Messages()) > 0
				}, "A reaches B")
				meshtest.Until(t, func() bool {
					_, err := meshtest.Fetch(a, addr)
					return err == nil
				}, "calls reach B too")
			})
		})
	}
}

// A firewall, or a test that cuts a link, may accept connections and drop them.
func TestProxyThatDropsConnectionsIsNotBypassed(t *testing.T) {
	slow.Test(t)
	if runtime.GOOS != "linux" && runtime.GOOS != "windows" {
		t.Skip("needs 127.0.0.2")
	}
	onBoth(t, func(t *testing.T, via carrier) {
		atB, atProxy, port := listenTwice(t)
		proxyWithoutBackend(t, via, atProxy)
		addr := "b.test:" + port
		a := via.open(t, local, mesh.WithLogger(nil), mesh.WithLookup(func(context.Context, string) ([]net.IPAddr, error) {
			return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}}, nil
		}))
		b := via.open(t, "", mesh.WithLogger(nil), mesh.WithListener(atB), mesh.WithAdvertise(addr))
		meshtest.Member(t, a, "c", "A")
		in := meshtest.Member(t, b, "c", "B")
		b.KeepConnected("g", []raft.Peer{{ID: "A", Addr: a.Addr()}})
		meshtest.Until(t, func() bool { return b.Stats().Peers[a.Addr()].Connected }, "B connects to A")

		meshtest.Until(t, func() bool {
			a.Send(addr, meshtest.Heartbeat(1))
			return a.Stats().Peers[addr].Failures >= 4 || len(in.Messages()) > 0
		}, "A has dialed several times")
		require.Empty(t, in.Messages())
	})
}

// A sidecar stands in front of B, as in a service mesh. It accepts connections even while B is down.
type sidecar struct {
	addr    string
	backend atomic.Pointer[string]
}

// behindSidecar starts the members A and B, and has B connect to A. The name of B leads to its sidecar, which has no backend
// yet. The address that B connects from leads to another process, which is returned as the stranger.
func behindSidecar(t *testing.T, via carrier) (a, b, stranger *Transport, s *sidecar) {
	if runtime.GOOS != "linux" && runtime.GOOS != "windows" {
		t.Skip("needs 127.0.0.2")
	}
	atSource, atName, port := listenTwice(t)
	t.Cleanup(func() { _ = atName.Close() })
	s = &sidecar{addr: "b.test:" + port}
	go func() {
		for conn, err := atName.Accept(); err == nil; conn, err = atName.Accept() {
			go s.forward(conn)
		}
	}()
	stranger = via.open(t, "", mesh.WithLogger(nil), mesh.WithListener(atSource))
	meshtest.Serving(t, stranger, meshtest.ChunkOf(1))
	a = via.open(t, local, mesh.WithLogger(nil), mesh.WithLookup(func(context.Context, string) ([]net.IPAddr, error) {
		return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}}, nil
	}))
	meshtest.Member(t, a, "c", "A")
	atB, err := net.Listen("tcp", local)
	require.NoError(t, err)
	b = via.open(t, "", mesh.WithLogger(nil), mesh.WithListener(atB), mesh.WithAdvertise(s.addr))
	meshtest.Serving(t, b, meshtest.ChunkOf(2))
	b.KeepConnected("s", []raft.Peer{{ID: "A", Addr: a.Addr()}})
	meshtest.Until(t, func() bool { return b.Stats().Peers[a.Addr()].Connected }, "B connects to A")

	_, err = meshtest.Fetch(a, s.addr)
	require.ErrorIs(t, err, transport.ErrUnreachable)
	s.backend.Store(new(atB.Addr().String()))
	return a, b, stranger, s
}

func (s *sidecar) forward(conn net.Conn) {
	defer conn.Close()
	addr := s.backend.Load()
	if addr == nil {
		return
	}
	backend, err := net.Dial("tcp", *addr)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(backend, conn)
		_ = backend.Close()
	}()
	_, _ = io.Copy(conn, backend)
}

// A call is served before the caller learns who has answered, and a request to join is for any process.
func TestFailedCallDoesNotPromoteTheSourceAddress(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		a, b, stranger, s := behindSidecar(t, via)

		var reply []byte
		meshtest.Until(t, func() bool {
			reply, _ = meshtest.Fetch(a, s.addr)
			return reply != nil
		}, "a call is answered")
		meshtest.Arrives(t, a, s.addr, meshtest.Member(t, b, "c", "B"))

		require.Len(t, reply, 2, "B has answered")
		require.Empty(t, stranger.Stats().Peers, "neither a call nor a stream has reached the stranger")
	})
}

// tunnel is a connection of an application's dialer that has only the methods which tcptransport has always called.
type tunnel struct {
	net.Conn
	t *testing.T
}

func (c tunnel) RemoteAddr() net.Addr {
	c.t.Error("the transport has asked for the remote address")
	return nil
}

func TestConnectionOfADialerNeedsNoRemoteAddress(t *testing.T) {
	a := overTCP.open(t, local, mesh.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return tunnel{conn, t}, err
	}))
	b := overTCP.open(t, local)
	meshtest.Member(t, a, "c", "A")

	meshtest.Arrives(t, a, b.Addr(), meshtest.Member(t, b, "c", "B"))
}
