package grpctransport

import (
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// gRPC marks its packages "encoding" and "mem" as experimental, so their use is confined to this file and pieces.go.

// request is an encoded [transport.Request].
type request struct{ wire []byte }

func (r *request) read(data mem.BufferSlice) error {
	if data.Len() > transport.MaxEncodedRequestBytes {
		return fmt.Errorf("%w: request of %d bytes", raft.ErrTooLarge, data.Len())
	}
	r.wire = data.Materialize()
	return nil
}

// replyOut passes a reply to gRPC without copying it. It implements mem.BufferPool only to learn when gRPC has finished
// with the reply's memory.
type replyOut struct {
	reply   []byte
	release func()
	sent    chan struct{} // closed when all of the reply has been written to the connection
}

// Put implements mem.BufferPool. gRPC calls it when the reply has been sent.
func (s *replyOut) Put(*[]byte) {
	s.release()
	close(s.sent)
}

// isCopied reports whether the reply is too small for gRPC's buffer pooling. gRPC copies such a reply, and never calls
// s.Put to signal that it was sent.
func (s *replyOut) isCopied() bool { return mem.IsBelowBufferPoolingThreshold(cap(s.reply)) }

// Get implements mem.BufferPool. gRPC never calls it for this pool.
func (*replyOut) Get(length int) *[]byte {
	b := make([]byte, length)
	return &b
}

// replyIn is a received reply. It is copied once, into buffer if that is large enough.
type replyIn struct{ buffer, reply []byte }

// codec is the gRPC codec for this transport's frames. It delegates all other types to the protobuf codec, so that the
// same server can also answer health checks.
type codec struct{}

// Register the codec globally, so that an application's server finds it by name. Forcing the codec on that server
// would disable all other codecs, and gRPC allows registration only during initialization.
func init() { encoding.RegisterCodecV2(codec{}) }

// callCodec and serverCodec return the options that force the codec on a client's call and on a server.
func callCodec() grpc.CallOption     { return grpc.ForceCodecV2(codec{}) }
func serverCodec() grpc.ServerOption { return grpc.ForceServerCodecV2(codec{}) }

// usesCodec reports whether the gRPC server uses this package's codec for the stream, and has not forced another one.
func usesCodec(stream grpc.ServerStream) bool {
	var p grpc.PreparedMsg
	return p.Encode(stream, &mesh.Outgoing{}) == nil
}

// Name is the codec's name in the streams' content type, "application/grpc+jraft.v1".
func (codec) Name() string { return "jraft.v1" }

// Marshal encodes a frame. gRPC frees the result when the frame has been sent.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch v := v.(type) {
	case *request:
		return mem.BufferSlice{mem.SliceBuffer(v.wire)}, nil
	case *piece:
		return v.encode(), nil
	case *replyOut:
		return mem.BufferSlice{mem.NewBuffer(&v.reply, v)}, nil
	}
	f, ok := v.(*mesh.Outgoing)
	if !ok {
		return marshalProto(v)
	}
	return encodeFrame(f), nil
}

// encodeFrame returns the frame's encoding, which refers to the data of large entries. The rest is in a pooled buffer.
func encodeFrame(f *mesh.Outgoing) mem.BufferSlice {
	var inserts []mesh.Insert
	buf := frames.Get(mesh.FrameHeadBytes + f.Bytes - f.InsertedBytes())
	*buf = f.AppendAround((*buf)[:0], &inserts)
	copied := mem.NewBuffer(buf, &frames)
	defer copied.Free()
	parts, from := make(mem.BufferSlice, 0, 2*len(inserts)+1), 0
	for _, insert := range inserts {
		parts = append(parts, copied.Slice(from, insert.At), mem.SliceBuffer(insert.Data))
		from = insert.At
	}
	if from < copied.Len() {
		parts = append(parts, copied.Slice(from, copied.Len()))
	}
	return parts
}

// frames pools the buffers of sent frames. gRPC's own pool has no size between 32 KiB and 1 MiB, and clears each
// buffer before reusing it.
var frames mesh.Buffers

// Unmarshal reads a frame. It copies each message once, into memory of its own.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch v := v.(type) {
	case *request:
		return v.read(data)
	case *assembly:
		return v.read(data)
	case *replyIn:
		v.reply = slices.Grow(v.buffer[:0], data.Len())[:data.Len()]
		data.CopyTo(v.reply)
		return nil
	}
	f, ok := v.(*mesh.Incoming)
	if !ok {
		return unmarshalProto(data, v)
	}
	return (&assembly{frame: f}).decode(data)
}

// marshalProto encodes v with the process's protobuf codec. An application may have replaced that codec through either
// of gRPC's two interfaces, and the getter of the other interface then returns nil.
func marshalProto(v any) (mem.BufferSlice, error) {
	if c := encoding.GetCodec(proto.Name); c != nil {
		b, err := c.Marshal(v)
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	return encoding.GetCodecV2(proto.Name).Marshal(v)
}

// unmarshalProto is the reverse of marshalProto.
func unmarshalProto(data mem.BufferSlice, v any) error {
	if c := encoding.GetCodec(proto.Name); c != nil {
		return c.Unmarshal(data.Materialize(), v)
	}
	return encoding.GetCodecV2(proto.Name).Unmarshal(data, v)
}
