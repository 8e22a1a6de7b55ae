package grpctransport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Only this file and pieces.go import the packages encoding and mem, which gRPC calls
// experimental.

// A frame is one gRPC message of a stream, little endian; a message's own checksum guards it:
//
//	0  version  uint8, 1
//	1  flags    uint8, see below. Others are ignored
//	2  messages, up to the end: each a uint32 length and that many bytes, see package transport
const (
	frameVersion   = 1
	frameHeadBytes = 2
	lengthBytes    = 4

	flagPing      = 1 // answer this with a pong
	flagPong      = 2
	flagPartial   = 4  // with flagPong: only a part of a frame has arrived so far
	flagPiece     = 8  // instead of messages, this has a piece of a larger frame
	flagLastPiece = 16 // with flagPiece
)

// outgoing is a frame to be sent.
type outgoing struct {
	flags byte
	msgs  []raft.Message
	bytes int            // what msgs take, lengths included; at most
	pool  mem.BufferPool // for the frame; nil: gRPC's
}

// maxMalformed is how many messages of a frame may fail to decode before the stream is closed.
// Peers don't send malformed messages, and decoding a frame of 8 MiB full of them would take half a
// second.
const maxMalformed = 16

// incoming is a received frame. Each message owns its memory, of just its size: nothing refers to
// gRPC's buffers, which return to their pool.
type incoming struct {
	flags           byte
	maxMessageBytes int
	registry        *transport.Registry // may be nil

	msgs         []raft.Message
	bytes        int
	unknown      int   // intact messages of a later release, which are not in msgs
	malformed    int   // messages that did not decode, and are not in msgs
	malformedErr error // the last one's
}

// request is an encoded [transport.Request].
type request struct{ wire []byte }

func (r *request) read(data mem.BufferSlice) error {
	if data.Len() > transport.MaxEncodedRequestBytes {
		return fmt.Errorf("%w: request of %d bytes", raft.ErrTooLarge, data.Len())
	}
	r.wire = data.Materialize()
	return nil
}

// replyOut is a reply that is being sent, without a copy. It is also the mem.BufferPool to which
// gRPC returns the reply's memory.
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

// isCopied reports whether gRPC copies the reply, because it is small, and so never calls Put.
func (s *replyOut) isCopied() bool { return mem.IsBelowBufferPoolingThreshold(cap(s.reply)) }

// Get implements mem.BufferPool. gRPC never calls it for this pool.
func (*replyOut) Get(length int) *[]byte {
	b := make([]byte, length)
	return &b
}

// replyIn is a received reply. It is copied once, into buffer if that is large enough.
type replyIn struct{ buffer, reply []byte }

// codec turns frames into gRPC messages, and leaves everything else to protobuf's codec. So the
// transport's own server can use it for health checks, too.
type codec struct{}

// An application's server finds the codec by its name. Forcing it on that server would disable all
// other codecs, and gRPC allows registering only during initialization.
func init() { encoding.RegisterCodecV2(codec{}) }

// callCodec makes a client's stream use the codec, serverCodec a server.
func callCodec() grpc.CallOption     { return grpc.ForceCodecV2(codec{}) }
func serverCodec() grpc.ServerOption { return grpc.ForceServerCodecV2(codec{}) }

// usesCodec reports whether the server that received the stream uses the codec.
func usesCodec(stream grpc.ServerStream) bool {
	var p grpc.PreparedMsg
	return p.Encode(stream, &outgoing{}) == nil
}

// Name is the codec's name in the streams' content type, "application/grpc+jraft.v1".
func (codec) Name() string { return "jraft.v1" }

// Marshal writes a frame into a pooled buffer. gRPC returns the buffer when the frame has been
// sent.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch v := v.(type) {
	case *request:
		return mem.BufferSlice{mem.SliceBuffer(v.wire)}, nil
	case *piece:
		return v.encode(), nil
	case *replyOut:
		return mem.BufferSlice{mem.NewBuffer(&v.reply, v)}, nil
	}
	f, ok := v.(*outgoing)
	if !ok {
		return encoding.GetCodecV2(proto.Name).Marshal(v)
	}
	return mem.BufferSlice{f.encode()}, nil
}

func (f *outgoing) encode() mem.Buffer {
	pool := f.pool
	if pool == nil {
		pool = mem.DefaultBufferPool()
	}
	buf := pool.Get(frameHeadBytes + f.bytes)
	b := append((*buf)[:0], frameVersion, f.flags)
	for i := range f.msgs {
		at := len(b)
		b = transport.Encode(append(b, 0, 0, 0, 0), &f.msgs[i])
		binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-lengthBytes))
	}
	*buf = b
	return mem.NewBuffer(buf, pool)
}

// framePool keeps the buffers of sent frames for the next ones. gRPC's own pool has no size between
// 32 KiB and 1 MiB, and clears each buffer before it is used again.
type framePool struct{ buffers sync.Pool }

// Get implements mem.BufferPool.
func (p *framePool) Get(length int) *[]byte {
	if mem.IsBelowBufferPoolingThreshold(length) { // gRPC does not return these
		b := make([]byte, length)
		return &b
	}
	if b, ok := p.buffers.Get().(*[]byte); ok && cap(*b) >= length {
		*b = (*b)[:length]
		return b
	}
	b := make([]byte, length, length+length/4) // the next frames have about the same size
	return &b
}

// Put implements mem.BufferPool.
func (p *framePool) Put(b *[]byte) {
	if cap(*b) <= 2*frameBytes {
		p.buffers.Put(b)
	}
}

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
	f, ok := v.(*incoming)
	if !ok {
		return encoding.GetCodecV2(proto.Name).Unmarshal(data, v)
	}
	return f.read(data)
}

func (f *incoming) read(data mem.BufferSlice) error {
	r := data.Reader()
	defer r.Close()
	var head [lengthBytes]byte
	if _, err := io.ReadFull(r, head[:frameHeadBytes]); err != nil {
		return fmt.Errorf("%w: frame of %d bytes", raft.ErrCorrupt, data.Len())
	}
	if head[0] != frameVersion {
		return fmt.Errorf("%w: the frame has version %d, this process uses %d", transport.ErrWireVersion,
			head[0],
			frameVersion)
	}
	f.flags, f.bytes = head[1], data.Len()
	for r.Remaining() > 0 {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return fmt.Errorf("%w: frame of %d bytes ends inside a length", raft.ErrCorrupt, data.Len())
		}
		if first := r.Remaining() == data.Len()-frameHeadBytes-lengthBytes; !first &&
			data.Len() > frameHeadBytes+frameBytes {
			return fmt.Errorf("%w: frame of %d bytes has several messages", raft.ErrCorrupt, data.Len())
		}
		n := int64(binary.LittleEndian.Uint32(head[:]))
		if n > int64(min(r.Remaining(), f.maxMessageBytes)) {
			return fmt.Errorf("%w: frame of %d bytes announces a message of %d", raft.ErrCorrupt,
				data.Len(), n)
		}
		b := make([]byte, n)
		if _, err := io.ReadFull(r, b); err != nil {
			return fmt.Errorf("%w: frame of %d bytes: %w", raft.ErrCorrupt, data.Len(), err)
		}
		m, err := f.registry.Decode(b)
		if errors.Is(err, transport.ErrUnknownKind) {
			f.unknown++
			continue
		}
		if err != nil {
			f.malformed++
			f.malformedErr = err
			if f.malformed > maxMalformed {
				return fmt.Errorf("more than %d messages of a frame are malformed, the last: %w", maxMalformed,
					err)
			}
			continue
		}
		f.msgs = append(f.msgs, m)
	}
	return nil
}
