package grpctransport

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Of the frame format.
const (
	flagPing    = 1
	lengthBytes = 4
)

// rawFrame is a frame of any bytes.
type rawFrame []byte

// rawCodec sends raw frames too.
type rawCodec struct{ codec }

func (c rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(rawFrame); ok {
		return mem.BufferSlice{mem.SliceBuffer(f)}, nil
	}
	return c.codec.Marshal(v)
}

// FuzzFrame: whatever a frame holds, the decoder returns, and what it accepts is within its limits.
func FuzzFrame(f *testing.F) {
	for _, m := range append(meshtest.Heartbeat(1), meshtest.Bulk(10)...) {
		s, err := codec{}.Marshal(&mesh.Outgoing{Flags: flagPing, Msgs: []raft.Message{m, m},
			Bytes: 1000})
		require.NoError(f, err)
		f.Add(s.Materialize())
		s.Free()
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		in := mesh.Incoming{MaxMessageBytes: 1 << 10}
		half := mem.BufferSlice{mem.SliceBuffer(b[:len(b)/2]), mem.SliceBuffer(b[len(b)/2:])}
		if (codec{}).Unmarshal(half, &in) == nil {
			require.Equal(t, len(b), in.Bytes)
			require.LessOrEqual(t, len(in.Msgs)*lengthBytes, len(b))
		}
	})
}

func TestUnknownKindsNeverEndAStream(t *testing.T) {
	known := transport.Encode(nil, &meshtest.Heartbeat(1)[0])
	later := bytes.Clone(known)
	later[1] = 63 // the last kind that a message can have
	binary.LittleEndian.PutUint32(later[len(later)-4:], raft.Checksum(later[:len(later)-4]))
	frame := slices.Concat([]byte{mesh.FrameVersion, 0}, bytes.Repeat(meshtest.Prefixed(later), 1000),
		meshtest.Prefixed(known))

	var logs meshtest.Log
	b := open(t, local, WithLogger(logs.Logger()))
	in := meshtest.Member(t, b, "c", "B")
	stream := dialRaw(t, b.Addr(), newHello("c", "later:1"))
	for range 2 {
		require.NoError(t, stream.SendMsg(rawFrame(frame)))
	}
	meshtest.Until(t, func() bool { return b.Stats().Peers["later:1"].Refused == 2000 && len(in.Messages()) == 2 },
		"the unknown messages are counted, and the known ones arrive")
	require.Zero(t, logs.Count("refused a message"), "an upgrade is no reason for a warning")
}
