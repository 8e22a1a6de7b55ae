package mesh_test

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestGarbageIsCountedAndLoggedOnce(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		var logs meshtest.Log
		b := via.open(t, local, mesh.WithLogger(logs.Logger()))
		in := meshtest.Member(t, b, "c", "B")
		a := via.open(t, local, mesh.WithCluster("c"))
		meshtest.Arrives(t, a, b.Addr(), in)
		require.Zero(t, b.Stats().BadConnections)
		for _, greeting := range [][]byte{
			[]byte("GET / HTTP/1.1\r\nHost: example.com\r\n\r\n"),
			bytes.Repeat([]byte("garbage "), 1000),
			[]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\rX"),
		} {
			meshtest.Says(t, b.Addr(), greeting)
		}
		meshtest.Until(t, func() bool { return b.Stats().BadConnections == 3 && logs.Count("bad connection") > 0 },
			"they are counted and logged")
		require.Equal(t, 1, logs.Count("bad connection"))
		require.Equal(t, 1, logs.Count(`GET / HTTP/1.1`), "it tells what came")
		require.Equal(t, 1, logs.Count("level=WARN"))
		require.Zero(t, b.Stats().Refused)
	})
}

func TestConnectionIsClosedAtFirstWrongByte(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		b := via.open(t, local)
		meshtest.Says(t, b.Addr(), []byte("?"))
		require.Equal(t, uint64(1), b.Stats().BadConnections)
	})
}

// Whoever looks whether the port is open, or goes away in mid-sentence, has sent nothing bad.
func TestProbesAreNotBadConnections(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		for name, opts := range map[string][]mesh.Option{
			"plain": nil, "TLS": {mesh.WithTLS(meshtest.TLS(t, "c", "B").Both())},
		} {
			t.Run(name, func(t *testing.T) {
				var logs meshtest.Log
				b := via.open(t, local, append(opts, mesh.WithLogger(logs.Logger()))...)
				partial := []byte(via.preface[:5])
				if name == "TLS" {
					partial = []byte{22, 3, 1, 2, 0, 1} // the head of a ClientHello and its first byte
				}
				for _, sent := range [][]byte{nil, partial} {
					for _, abort := range []bool{false, true} {
						conn, err := net.Dial("tcp", b.Addr())
						require.NoError(t, err)
						if abort {
							require.NoError(t, conn.(*net.TCPConn).SetLinger(0))
						}
						_, err = conn.Write(sent)
						require.NoError(t, err)
						require.NoError(t, conn.Close())
					}
				}
				meshtest.Says(t, b.Addr(), []byte("garbage"))
				require.NoError(t, b.Close(), "which waits for what was accepted")
				require.Equal(t, uint64(1), b.Stats().BadConnections, "only the garbage")
				require.Equal(t, 1, logs.Count("level="))
			})
		}
	})
}

func TestConnectionsThatFailTLSAreLogged(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		bare := meshtest.TLS(t, "c", "A")
		bare.Client.Certificates = nil
		wary := meshtest.TLS(t, "c", "A") // does not believe b's certificate
		wary.Client.RootCAs = nil
		own := mesh.WithTLS(meshtest.TLS(t, "c", "B").Both())
		for _, c := range []struct {
			tells          string
			server, client []mesh.Option
		}{
			{"first record does not look like a TLS handshake", []mesh.Option{own}, nil},
			{"didn't provide a certificate", []mesh.Option{own}, []mesh.Option{mesh.WithTLS(bare.Both())}},
			{"bad certificate", []mesh.Option{own}, []mesh.Option{mesh.WithTLS(wary.Both())}},
			{"the client uses TLS", nil, []mesh.Option{mesh.WithTLS(meshtest.TLS(t, "c", "A").Both())}},
		} {
			var logs meshtest.Log
			b := via.open(t, local, append(c.server, mesh.WithLogger(logs.Logger()))...)
			meshtest.Member(t, b, "c", "B")
			a := via.open(t, local, append(c.client, mesh.WithCluster("c"))...)
			meshtest.Until(t, func() bool {
				a.Send(b.Addr(), meshtest.Heartbeat(1))
				return b.Stats().BadConnections > 0
			}, c.tells)
			meshtest.Until(t, func() bool { return logs.Count("bad connection") == 1 }, c.tells)
			require.Equal(t, 1, logs.Count(c.tells))
		}
	})
}

func TestUnknownClientsDoNotKeepMembersOut(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		var logs meshtest.Log
		b := via.open(t, local, mesh.WithMaxConnections(10), mesh.WithLogger(logs.Logger()))
		in := meshtest.Member(t, b, "c", "B")
		a := via.open(t, local, mesh.WithCluster("c"))
		meshtest.Arrives(t, a, b.Addr(), in)
		var held []net.Conn
		for i := range 50 {
			c, err := via.dial(t.Context(), b.Addr())
			require.NoError(t, err)
			if i%2 == 0 {
				_, _ = io.WriteString(c, via.preface) // fails if the connection has been closed already
			}
			held = append(held, c)
		}
		meshtest.Arrives(t, via.open(t, local, mesh.WithCluster("c")), b.Addr(), in)
		require.True(t, a.Stats().Peers[b.Addr()].Connected)
		require.Zero(t, a.Stats().Peers[b.Addr()].Failures,
			"a member's connection is not closed for them")
		require.LessOrEqual(t, b.mesh.Connections(), 10)
		require.GreaterOrEqual(t, b.Stats().ClosedConnections, uint64(40))
		require.Equal(t, 1, logs.Count("WithMaxConnections"))
		for _, c := range held {
			_ = c.Close()
		}
	})
}
