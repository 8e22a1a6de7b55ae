package mesh_test

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

func TestPlainTextBeyondLoopbackMustBeAskedFor(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		for _, addr := range []string{":0", "0.0.0.0:0"} {
			_, err := via.listen(addr, mesh.WithAdvertise("127.0.0.1:1"))
			require.ErrorContains(t, err, "use WithTLSFiles, or WithPlaintext")
			via.open(t, addr, mesh.WithPlaintext())
			via.open(t, addr, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		}
		via.open(t, "localhost:0")
	})
}

// namedListener has an address of a type of its own, as a multiplexer may.
type namedListener struct{ net.Listener }

type namedAddr struct{}

func (namedListener) Addr() net.Addr { return namedAddr{} }
func (namedAddr) Network() string    { return "mux" }
func (namedAddr) String() string     { return "n1.example.com:7000" }

func TestOwnListenerBeyondLoopbackIsRefusedAndStaysOpen(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		l, err := net.Listen("tcp", ":0")
		require.NoError(t, err)
		for _, own := range []net.Listener{l, namedListener{l}} {
			_, err = via.listen(local, mesh.WithListener(own))
			require.ErrorContains(t, err, "WithPlaintext")
		}
		require.NoError(t, l.Close())

		socket, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
		if err != nil {
			t.Skip("no Unix socket:", err)
		}
		via.open(t, "", mesh.WithListener(socket))
	})
}
