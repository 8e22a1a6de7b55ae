package grpctransport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/transport"
)

func TestOnlyAJoinRequestIsForAnybody(t *testing.T) {
	b := open(t, local, testTLS(t, "c", "B").option())
	serving(t, b, func(_ context.Context, r *transport.Request) ([]byte, error) {
		return []byte(r.From), nil
	})
	a := open(t, local, WithCluster("c"), testTLS(t, "c", "A").option())
	r := requestTo("s")
	r.To = ""
	_, err := a.Call(t.Context(), b.Addr(), r)
	require.ErrorContains(t, err, "peer id")

	r.Kind = transport.JoinRequest
	reply, err := a.Call(t.Context(), b.Addr(), r)
	require.NoError(t, err)
	require.Equal(t, "A", string(reply))

	foreign := open(t, local, WithCluster("c"), testTLS(t, "d", "B").option())
	serving(t, foreign, chunkOf(10))
	_, err = a.Call(t.Context(), foreign.Addr(), r)
	require.ErrorIs(t, err, errIdentity, "the serving side is of another cluster")
	r.From = "F"
	_, err = a.Call(t.Context(), b.Addr(), r)
	require.ErrorIs(t, err, errIdentity, "the asking side is not who it says")
}
