package mesh

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A frame is the unit that a stream carries. It needs no checksum, because each message has its own. Its layout, in
// little endian, is:
//
//	0  version  uint8, 1
//	1  flags    uint8, see below; unknown flags are ignored
//	2  messages, up to the end: each a uint32 length and that many bytes, see package transport
const (
	FrameVersion   = 1
	FrameHeadBytes = 2
	lengthBytes    = 4

	flagPing = 1 // the receiver must answer with a pong
	flagPong = 2
	// flagPartial marks a pong that the receiver sends while a large frame is still arriving.
	flagPartial = 4

	// flagCompressed means that the frame's messages are compressed as one unit; see deflate.go. It is ignored unless
	// both ends of the stream have agreed on compression. The values 8 and 16 are taken by grpctransport.
	flagCompressed = 32
	// flagIntroductions marks a ping or a pong that has introductions in place of messages.
	flagIntroductions = 64
)

// LargeBytes is the size above which the receiver reports progress while a frame arrives, at least once per LargeBytes.
// Such a frame can take long on a slow link.
const LargeBytes = 32<<10 - 16

// Outgoing is a frame to be sent.
type Outgoing struct {
	Flags byte
	Msgs  []raft.Message
	Bytes int // an upper bound on the encoded size of Msgs, including their length prefixes

	// compressed, if it is not nil, is sent in place of Msgs. Bytes is then its length.
	compressed *[]byte
	// introductions is the content of a frame with flagIntroductions.
	introductions string
}

// introducing returns a ping or a pong with encoded introductions.
func introducing(flags byte, introductions string) Outgoing {
	return Outgoing{Flags: flags | flagIntroductions, Bytes: len(introductions), introductions: introductions}
}

// minInsertBytes is the size from which the data of an entry is cheaper to send from its own memory than to copy.
const minInsertBytes = 4 << 10

// Insert is the data of a large entry, which [Outgoing.AppendAround] has left out. The data never changes, so a carrier
// may refer to it after Send has returned.
type Insert struct {
	// At is the offset in the result of AppendAround at which Data belongs.
	At   int
	Data []byte
}

// Append appends the frame's encoding to b. It adds at most FrameHeadBytes + f.Bytes bytes.
func (f *Outgoing) Append(b []byte) []byte { return f.AppendAround(b, nil) }

// AppendAround is like Append, but it appends the data of large entries to inserts instead of b, unless inserts is nil.
// It then adds at most FrameHeadBytes + f.Bytes - f.InsertedBytes() bytes to b.
func (f *Outgoing) AppendAround(b []byte, inserts *[]Insert) []byte {
	if f.compressed != nil {
		return append(append(b, FrameVersion, f.Flags|flagCompressed), *f.compressed...)
	}
	return f.appendMessages(append(append(b, FrameVersion, f.Flags), f.introductions...), inserts)
}

// InsertedBytes returns how many bytes of the frame [Outgoing.AppendAround] leaves out.
func (f *Outgoing) InsertedBytes() (bytes int) {
	if f.compressed != nil {
		return 0
	}
	for i := range f.Msgs {
		bytes += insertedBytes(&f.Msgs[i])
	}
	return bytes
}

func insertedBytes(m *raft.Message) (bytes int) {
	entries := message.EntriesOf(m.Body)
	for i := range entries {
		if isInserted(&entries[i]) {
			bytes += len(entries[i].Data)
		}
	}
	return bytes
}

func isInserted(e *raft.Entry) bool { return len(e.Data) >= minInsertBytes }

func (f *Outgoing) appendMessages(b []byte, inserts *[]Insert) []byte {
	for i := range f.Msgs {
		m, at := &f.Msgs[i], len(b)
		b = append(b, 0, 0, 0, 0)
		inserted := 0
		if inserts != nil {
			inserted = insertedBytes(m)
		}
		if inserted == 0 {
			b = transport.Encode(b, m)
		} else {
			b = appendMessageAround(b, m, inserts)
		}
		binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-lengthBytes+inserted))
	}
	return b
}

func appendMessageAround(b []byte, m *raft.Message, inserts *[]Insert) []byte {
	b = transport.Encode(b, &raft.Message{Body: message.HeadOf{Message: m}})
	entries := message.EntriesOf(m.Body)
	for i := range entries {
		if e := &entries[i]; isInserted(e) {
			b = e.AppendFrameHead(b)
			*inserts = append(*inserts, Insert{len(b), e.Data})
		} else {
			b = e.AppendFrame(b)
		}
	}
	return b
}

// maxMalformed is how many messages of a frame may fail to decode before the stream is closed.
// Peers don't send malformed messages, and decoding a frame of 8 MiB full of them would take half a
// second.
const maxMalformed = 16

// Incoming is a received frame. Each message has its own allocation, and does not alias the connection's read buffers.
type Incoming struct {
	Flags           byte
	MaxMessageBytes int
	// registry is used to decode the messages. It may be nil.
	registry *transport.Registry
	// inflater is nil unless the ends of the stream have agreed on compression.
	inflater *inflater
	// onProgress implements [Incoming.ReportProgress]. It may be nil.
	onProgress func()

	Msgs  []raft.Message
	Bytes int
	// introductions is the content of a frame with flagIntroductions.
	introductions []introduction
	// unknown counts the messages that were left out of Msgs because only a later release knows their kind.
	unknown      int
	malformed    int   // counts messages that did not decode, which are left out of Msgs
	malformedErr error // the error of the last malformed message

	head  [lengthBytes]byte
	spare []byte // a reusable buffer, to which no decoded message refers
}

// ReportProgress tells the sender that a part of a large frame has arrived, if a pong is due.
func (f *Incoming) ReportProgress() {
	if f.onProgress != nil {
		f.onProgress()
	}
}

// FrameReader is a reader for [Incoming.Decode] that allocates the memory of messages itself. That lets it skip the
// clearing of the memory, or wait for bytes before it trusts their announced number.
type FrameReader interface {
	io.Reader
	// Take returns the next n bytes in newly allocated memory.
	Take(n int) ([]byte, error)
}

// take returns the next n bytes of r in newly allocated memory.
func take(r io.Reader, n int) ([]byte, error) {
	if frame, ok := r.(FrameReader); ok {
		return frame.Take(n)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// Decode reads a frame of size bytes from r, which must end with the frame. Unless r is a [FrameReader], it must have all
// of the bytes in memory. Decode reports an error of r as [raft.ErrCorrupt].
func (f *Incoming) Decode(r io.Reader, size int) error {
	if _, err := io.ReadFull(r, f.head[:FrameHeadBytes]); err != nil {
		return fmt.Errorf("%w: frame of %d bytes is too short for its header", raft.ErrCorrupt, size)
	}
	if f.head[0] != FrameVersion {
		return fmt.Errorf("%w: the frame has version %d, this process uses %d", transport.ErrWireVersion,
			f.head[0], FrameVersion)
	}
	f.Flags, f.Bytes = f.head[1], size
	if f.hasIntroductions() {
		return f.decodeIntroductions(r, size-FrameHeadBytes)
	}
	if f.inflater != nil && f.Flags&flagCompressed != 0 {
		return f.decodeCompressed(r)
	}
	return f.decodeMessages(r, size)
}

// hasIntroductions is false for a compressed frame, which the inflater must not miss because of one flipped bit.
func (f *Incoming) hasIntroductions() bool {
	return f.Flags&(flagIntroductions|flagCompressed) == flagIntroductions
}

func (f *Incoming) decodeIntroductions(r io.Reader, size int) error {
	if size > maxIntroductionsBytes {
		return fmt.Errorf("%w: introductions of %d bytes", raft.ErrCorrupt, size)
	}
	text, err := take(r, size)
	if err != nil {
		return fmt.Errorf("%w: introductions of %d bytes: %v", raft.ErrCorrupt, size, err)
	}
	f.introductions = parseIntroductions(string(text))
	return nil
}

// decodeMessages reads the messages of an uncompressed frame of size bytes, whose header has been read.
func (f *Incoming) decodeMessages(r io.Reader, size int) error {
	for at := FrameHeadBytes; at < size; {
		if _, err := io.ReadFull(r, f.head[:]); err != nil {
			return fmt.Errorf("%w: frame of %d bytes ends inside a length", raft.ErrCorrupt, size)
		}
		if at > FrameHeadBytes && size > FrameHeadBytes+frameBytes {
			return fmt.Errorf("%w: frame of %d bytes has several messages", raft.ErrCorrupt, size)
		}
		n := int64(binary.LittleEndian.Uint32(f.head[:]))
		if n > int64(min(size-at-lengthBytes, f.MaxMessageBytes)) {
			return fmt.Errorf("%w: frame of %d bytes announces a message of %d", raft.ErrCorrupt, size, n)
		}
		if err := f.decodeMessage(r, int(n)); err != nil {
			return err
		}
		at += lengthBytes + int(n)
	}
	return nil
}

// maxSpareBytes limits the buffer that Incoming keeps for reuse. It is enough for a heartbeat or a reply.
const maxSpareBytes = 1 << 10

func (f *Incoming) decodeMessage(r io.Reader, size int) error {
	b, err := f.readMessage(r, size)
	if err != nil {
		return fmt.Errorf("%w: message of %d bytes: %v", raft.ErrCorrupt, size, err)
	}
	m, err := f.registry.Decode(b[:size:size])
	switch {
	case errors.Is(err, transport.ErrUnknownKind):
		f.unknown++
	case err != nil:
		f.malformedErr = err
		f.malformed++
		if f.malformed > maxMalformed {
			return fmt.Errorf("more than %d messages of a frame are malformed, the last: %w", maxMalformed,
				err)
		}
	default:
		f.Msgs = append(f.Msgs, m)
		if size <= maxSpareBytes && isSelfContained(m.Body) {
			f.spare = b
		}
	}
	return nil
}

func (f *Incoming) readMessage(r io.Reader, size int) ([]byte, error) {
	b := f.spare
	f.spare = nil
	if cap(b) < size {
		return take(r, size)
	}
	_, err := io.ReadFull(r, b[:size])
	return b, err
}

// isSelfContained reports whether a body is known not to refer to the bytes it was decoded from.
func isSelfContained(body raft.Body) bool {
	switch body.(type) {
	case *message.Heartbeat, *message.HeartbeatReply, *message.AppendEntriesReply,
		*message.ProposeReply, *message.ReadIndex, *message.ReadIndexReply:
		return true
	}
	return false
}
