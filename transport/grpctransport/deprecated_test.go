//lint:file-ignore SA1019 This is a program that uses the deprecated names.

package grpctransport_test

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/transporttest"
)

type earlierServer struct {
	transporttest.ServerFunc
	released atomic.Int64
}

func (s *earlierServer) Release(reply []byte) { s.released.Add(int64(len(reply))) }

func TestDeprecatedNames(t *testing.T) {
	start := func(g raft.GroupID, id raft.PeerID, h transport.Handler) *grpctransport.Transport {
		tr, err := grpctransport.Listen("127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, tr.Close()) })
		require.NoError(t, tr.Register(transport.Member{Cluster: "c", Group: g, ID: id}, h))
		return tr
	}
	server, received := &earlierServer{}, &transporttest.Inbox{}
	server.ServerFunc = func(_ context.Context, from raft.PeerID, request []byte) ([]byte, error) {
		return bytes.Repeat(append([]byte(from), request...), 32<<10), nil
	}
	a := start("g", "A", &transporttest.Inbox{})

	call := transporttest.FetchCall("g")
	call.Into = make([]byte, 64<<10)
	reply, err := a.Fetch(t.Context(), start("g", "B", server).Addr(), call, []byte("?"))
	require.NoError(t, err)
	require.Equal(t, bytes.Repeat([]byte("A?"), 32<<10), reply)
	require.Same(t, &call.Into[0], &reply[0])
	transporttest.Until(t, "it is released", func() bool { return server.released.Load() == 64<<10 })

	b, sent := start("g", "B", received), transporttest.Message("g", transporttest.Bodies()[0])
	transporttest.Until(t, "the message arrives", func() bool {
		a.Send(b.Addr(), []raft.Message{sent})
		return len(received.Messages()) > 0
	})
	require.Equal(t, sent.Body, received.Messages()[0].Body)
}
