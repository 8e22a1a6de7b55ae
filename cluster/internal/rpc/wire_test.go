package rpc

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	goldenError = &raft.Error{Op: "apply", Group: "g", Outcome: raft.NotAppended,
		Leader: raft.Peer{ID: "L", Addr: "l:1"}, Err: fmt.Errorf("ask again: %w", raft.ErrNotLeader)}
	goldenBatch = batch{addr: "a:1", frames: []frame{
		{kind: kindRequest, id: 1 << 60, service: []byte("echo"), total: 300, offset: 200,
			data: []byte("part")},
		whole(kindReply, 2, []byte("reply")),
		whole(kindFailure, 3, newErrorCodec(nil).encode(goldenError)),
		whole(kindCancel, 4, nil),
		whole(kindProbe, 5, nil),
		whole(kindRefusal, 6, newErrorCodec(nil).encode(raft.ErrBusy)),
		whole(kindUnknown, 7, nil),
	}}
)

func (b batch) encode() []byte {
	encoded := appendHead(nil, b.addr)
	for _, f := range b.frames {
		encoded = f.append(encoded)
	}
	return encoded
}

func TestGoldenBatch(t *testing.T) {
	golden, err := os.ReadFile("testdata/v1/batch")
	require.NoError(t, err)
	require.Equal(t, golden, goldenBatch.encode())

	b, err := decodeBatch(golden)
	require.NoError(t, err)
	require.Equal(t, golden, b.encode())
	err = newErrorCodec(nil).decode(b.frames[2].data)
	require.EqualError(t, err, goldenError.Error())
	require.ErrorIs(t, err, raft.ErrNotLeader)
}

func FuzzError(f *testing.F) {
	codec := newErrorCodec(nil)
	f.Add(codec.encode(goldenError))
	f.Add(codec.encode(fmt.Errorf("wrapped: %w", goldenError)))
	f.Fuzz(func(t *testing.T, b []byte) {
		err := codec.decode(b)
		require.Error(t, err)
		require.Equal(t, raft.OutcomeOf(err), raft.OutcomeOf(codec.decode(codec.encode(err))))
	})
}

// FuzzBatch gives an endpoint any batch. It refuses it or acknowledges it, and leaks nothing.
func FuzzBatch(f *testing.F) {
	f.Add(goldenBatch.encode())
	f.Add(stampedRequest(stamp{number: 1}))
	f.Add(frame{kind: kindRequest, service: []byte("echo")}.append(appendHead(nil, "a:1")))
	f.Fuzz(func(t *testing.T, b []byte) {
		p := start(t, transport.NewNetwork(1).Transport("b:1"), "B", time.Millisecond)
		ack, _, err := receiver{p.Endpoint}.Serve(context.Background(),
			&transport.Request{From: "A", Body: b})
		if err == nil {
			_, err = decodeBatch(ack)
			require.NoError(t, err)
		}
		p.Close()
		require.Empty(t, p.requests)
		require.Zero(t, p.services["echo"].bytes)
	})
}
