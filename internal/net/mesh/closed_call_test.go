package mesh

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

// closedCaller fails each call, without the reason why it was closed.
type closedCaller struct{ Carrier }

func (c closedCaller) NewCaller(Route, Header) (Caller, error) { return c, nil }
func (closedCaller) State() CallerState                        { return Usable }
func (closedCaller) Close()                                    {}

func (closedCaller) Call(context.Context, []byte, []byte) ([]byte, Greeting, error) {
	return nil, Greeting{}, net.ErrClosed
}

// A connection may be given up between the moment a call gets it and the moment it uses it.
func TestCallOverAClosedConnectionReturnsTheReason(t *testing.T) {
	a := withoutCarrier(t)
	a.carrier = closedCaller{}
	require.NoError(t, a.registry.Pin("c"))
	for range 50 {
		calls := a.peer("b").calls
		conn, err := calls.acquire("c", "B")
		require.NoError(t, err)
		conn.close(errSilent)
		_, err = a.Call(t.Context(), "b", meshtest.RequestTo("s"))
		require.ErrorIs(t, err, transport.ErrUnreachable)
		require.ErrorIs(t, err, errSilent)
		calls.close(nil)
	}
}
