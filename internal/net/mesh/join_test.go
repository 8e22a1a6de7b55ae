package mesh_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

func TestOnlyJoinRequestsMayOmitTheReceiver(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		meshtest.Serving(t, b, func(_ context.Context, r *transport.Request) ([]byte, error) {
			return []byte(r.From), nil
		})
		a := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.TLS(t, "c", "A").Both()))
		r := meshtest.RequestTo("s")
		r.To = ""
		_, err := a.Call(t.Context(), b.Addr(), r)
		require.ErrorContains(t, err, "peer id")

		r.Kind = transport.JoinRequest
		reply, err := a.Call(t.Context(), b.Addr(), r)
		require.NoError(t, err)
		require.Equal(t, "A", string(reply))

		foreign := via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "d", "B").Both()))
		meshtest.Serving(t, foreign, meshtest.ChunkOf(10))
		_, err = a.Call(t.Context(), foreign.Addr(), r)
		require.ErrorIs(t, err, mesh.ErrIdentity, "the serving side is of another cluster")
		r.From = "F"
		_, err = a.Call(t.Context(), b.Addr(), r)
		require.ErrorIs(t, err, mesh.ErrIdentity, "the asking side is not who it says")
	})
}
