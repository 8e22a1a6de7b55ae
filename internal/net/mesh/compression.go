package mesh

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Two processes use compression only if both have the option WithCompression, which each announces in the handshake.
// They then compress the streams that carry entries and commands, and the replies to snapshot requests. The streams for
// heartbeats and votes are never compressed.

const (
	// minCompressedBytes is the size below which frames and replies are not worth compressing.
	minCompressedBytes = 128
	// maxCompressedBytes is the size above which frames are sent uncompressed. A stream sends no pings while a frame is
	// being compressed, so compression must end well within Times.Silence, or the stream is closed as dead.
	maxCompressedBytes = 32 << 20
	// frameLevel is the flate compression level for frames. It is the fastest level that searches the whole 32 KiB
	// window for repeated data, and that can encode a small frame without the overhead of a Huffman table.
	frameLevel = 2
	// maxSkippedFrames limits how many frames are sent uncompressed after a frame that did not shrink.
	maxSkippedFrames = 64
)

// scratch pools the buffers for data that is being compressed or decompressed.
var scratch Buffers

// compressesWith reports whether both this process and the sender of a handshake use compression.
func (o *Options) compressesWith(peer Header) bool {
	return o.compression && slices.Contains(peer[keyCompression], compressionDeflate)
}

// frameCompressor compresses the frames of one stream. It backs off exponentially while they don't shrink, so that
// encrypted commands cost little CPU time.
type frameCompressor struct {
	deflater *deflater
	// skip is how many more frames are sent uncompressed before compression is tried again.
	skip int
	// backoff is how many frames will be sent uncompressed if the next attempt to compress does not shrink its frame.
	backoff int
}

func newFrameCompressor() *frameCompressor {
	return &frameCompressor{deflater: newDeflater(frameLevel)}
}

// compress compresses f, unless it is huge or does not shrink. The caller must send f, because decompressing later
// frames depends on it, and then call f.release.
func (c *frameCompressor) compress(f *Outgoing) {
	if f.Bytes < minCompressedBytes || f.Bytes > maxCompressedBytes {
		return
	}
	if c.skip > 0 {
		c.skip--
		return
	}
	plain, compressed := scratch.Get(f.Bytes), scratch.Get(f.Bytes)
	defer scratch.Put(plain)
	var shrunk bool
	*compressed, shrunk = c.deflater.compress((*compressed)[:0], f.appendMessages((*plain)[:0], nil))
	if !shrunk {
		scratch.Put(compressed)
		c.skip, c.backoff = c.backoff, min(2*c.backoff+1, maxSkippedFrames)
		return
	}
	c.backoff = 0
	f.compressed, f.Bytes = compressed, len(*compressed)
}

// release frees the compressed messages of a frame that has been sent, if it has any.
func (f *Outgoing) release() {
	if f.compressed != nil {
		scratch.Put(f.compressed)
		f.compressed = nil
	}
}

// decodeCompressed reads the messages of a compressed frame, whose header has been read.
func (f *Incoming) decodeCompressed(r io.Reader) error {
	compressed, err := take(r, f.Bytes-FrameHeadBytes)
	if err != nil {
		return fmt.Errorf("%w: compressed frame of %d bytes: %v", raft.ErrCorrupt, f.Bytes, err)
	}
	plain := scratch.Get(f.Bytes)
	defer scratch.Put(plain)
	messages, err := f.inflater.decompress(*plain, compressed, MaxFrameBytes(f.MaxMessageBytes)-FrameHeadBytes)
	if err != nil {
		return err
	}
	*plain = messages
	if err := f.decodeMessages(bytes.NewReader(messages), FrameHeadBytes+len(messages)); err != nil {
		return err
	}
	// A malformed message must end the stream. Its damaged bytes are in the inflater's history, so the message would be
	// damaged again when the sender repeats it, and refers to them.
	if f.malformed > 0 {
		return fmt.Errorf("a compressed frame has a malformed message: %w", f.malformedErr)
	}
	return nil
}

// If both processes have enabled compression, each reply to a snapshot request begins with a byte that says whether the
// rest is compressed.
const (
	replyHeadBytes  = 1
	replyPlain      = 0
	replyCompressed = 1
)

// MaxReplyBytes returns the size of the largest reply that the TCP or gRPC layer must accept.
func (o *Options) MaxReplyBytes() int {
	if o.compression {
		return replyHeadBytes + o.MaxMessageBytes
	}
	return o.MaxMessageBytes
}

// replyDeflaters pools the compressors for replies. Each reply is compressed independently, because replies may arrive
// in any order. The fastest level is used, because it wastes little time on incompressible data.
var replyDeflaters = sync.Pool{New: func() any { return newDeflater(flate.BestSpeed) }}

// encodeReply compresses a reply if that shrinks it, and prefixes a byte that says whether it did. The result does not
// alias reply, and is valid until release is called.
func encodeReply(reply []byte) (encoded []byte, release func()) {
	b := scratch.Get(replyHeadBytes + len(reply))
	shrunk := false
	if len(reply) >= minCompressedBytes {
		d := replyDeflaters.Get().(*deflater)
		encoded, shrunk = d.compress(append((*b)[:0], replyCompressed), reply)
		d.clearHistory()
		replyDeflaters.Put(d)
	}
	if !shrunk {
		encoded = append(append((*b)[:0], replyPlain), reply...)
	}
	return encoded, func() { scratch.Put(b) }
}

// decodeReply reverses encodeReply, and refuses to decompress more than limit bytes. It returns the reply in buffer if it
// fits. The slices buffer and encoded may overlap.
func decodeReply(buffer, encoded []byte, limit int) ([]byte, error) {
	if len(encoded) < replyHeadBytes || encoded[0] > replyCompressed {
		return nil, fmt.Errorf("%w: reply of %d bytes has no known encoding", raft.ErrCorrupt, len(encoded))
	}
	rest := encoded[replyHeadBytes:]
	if encoded[0] == replyPlain {
		return append(buffer[:0], rest...), nil
	}
	compressed := scratch.Get(len(rest))
	defer scratch.Put(compressed)
	copy(*compressed, rest)
	return new(inflater).decompress(buffer, *compressed, limit)
}
