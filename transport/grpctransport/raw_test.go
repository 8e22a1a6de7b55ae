package grpctransport

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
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

func prefixed(b []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// FuzzFrame: whatever a frame holds, the decoder returns, and what it accepts is within its limits.
func FuzzFrame(f *testing.F) {
	for _, m := range append(heartbeat(1), bulk(10)...) {
		s, err := codec{}.Marshal(&outgoing{flags: flagPing, msgs: []raft.Message{m, m}, bytes: 1000})
		require.NoError(f, err)
		f.Add(s.Materialize())
		s.Free()
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		in := incoming{maxMessageBytes: 1 << 10}
		half := mem.BufferSlice{mem.SliceBuffer(b[:len(b)/2]), mem.SliceBuffer(b[len(b)/2:])}
		if (codec{}).Unmarshal(half, &in) == nil {
			require.Equal(t, len(b), in.bytes)
			require.LessOrEqual(t, len(in.msgs)*lengthBytes, len(b))
		}
	})
}

func TestUnknownKindsNeverEndAStream(t *testing.T) {
	known := transport.Encode(nil, &heartbeat(1)[0])
	later := bytes.Clone(known)
	later[1] = 63 // the last kind that a message can have
	binary.LittleEndian.PutUint32(later[len(later)-4:], raft.Checksum(later[:len(later)-4]))
	frame := slices.Concat([]byte{frameVersion, 0}, bytes.Repeat(prefixed(later), 1000),
		prefixed(known))

	var logs log
	b := open(t, local, logs.logger())
	in := member(t, b, "c", "B")
	stream := dialRaw(t, b.Addr(), newHello("c", "later:1"))
	for range 2 {
		require.NoError(t, stream.SendMsg(rawFrame(frame)))
	}
	until(t, func() bool { return b.Stats().Peers["later:1"].Refused == 2000 }, "they are counted")
	require.Len(t, in.Messages(), 2)
	require.Zero(t, logs.count("refused a message"), "an upgrade is no reason for a warning")
}
