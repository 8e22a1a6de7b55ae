package transport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

type outdatedHandler struct{}

func (outdatedHandler) Receive([]raft.Message) {}

func (outdatedHandler) Serve(context.Context, raft.PeerID, []byte) ([]byte, error) { return nil, nil }

func TestHandlerWithTheOutdatedServeIsRefused(t *testing.T) {
	member, tr := Member{"c", "g", "A"}, NewNetwork(1).Transport("a:1")
	defer tr.Close()
	require.ErrorContains(t, tr.Register(member, outdatedHandler{}), "signature of transport.Server")
	require.NoError(t, tr.Register(member, holder{}))
}
