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

// A frame is what a stream carries at a time, little endian; a message's own checksum guards it:
//
//	0  version  uint8, 1
//	1  flags    uint8, see below. Others are ignored
//	2  messages, up to the end: each a uint32 length and that many bytes, see package transport
const (
	FrameVersion   = 1
	FrameHeadBytes = 2
	lengthBytes    = 4

	flagPing    = 1 // answer this with a pong
	flagPong    = 2
	flagPartial = 4 // with flagPong: only a part of a frame has arrived so far
// 8 and 16 are taken by grpctransport.
)

// LargeBytes is the size above which the messages of a frame may take long on a slow link. A
// carrier lets the receiver see such a frame arrive, in steps of at most this size.
const LargeBytes = 32<<10 - 16

// Outgoing is a frame to be sent.
type Outgoing struct {
	Flags byte
	Msgs  []raft.Message
	Bytes int  // what msgs take, lengths included; at most
	Whole bool // the receiver is of revision 0, and takes no pieces
}

// Append appends the frame's encoding, of at most FrameHeadBytes and f.Bytes.
func (f *Outgoing) Append(b []byte) []byte {
	b = append(b, FrameVersion, f.Flags)
	for i := range f.Msgs {
		at := len(b)
		b = transport.Encode(append(b, 0, 0, 0, 0), &f.Msgs[i])
		binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-lengthBytes))
	}
	return b
}

// maxMalformed is how many messages of a frame may fail to decode before the stream is closed.
// Peers don't send malformed messages, and decoding a frame of 8 MiB full of them would take half a
// second.
const maxMalformed = 16

// Incoming is a received frame. Each message owns its memory, of just its size: nothing refers to
// the carrier's buffers.
type Incoming struct {
	Flags           byte
	MaxMessageBytes int
	registry        *transport.Registry // may be nil

	Msgs         []raft.Message
	Bytes        int
	unknown      int   // intact messages of a later release, which are not in msgs
	malformed    int   // messages that did not decode, and are not in msgs
	malformedErr error // the last one's

	head  [lengthBytes]byte
	spare []byte // memory of an earlier message, to which that does not refer
}

// Decode reads a frame from r, which has that many bytes in memory.
func (f *Incoming) Decode(r io.Reader, size int) error {
	if _, err := io.ReadFull(r, f.head[:FrameHeadBytes]); err != nil {
		return fmt.Errorf("%w: frame of %d bytes", raft.ErrCorrupt, size)
	}
	if f.head[0] != FrameVersion {
		return fmt.Errorf("%w: the frame has version %d, this process uses %d", transport.ErrWireVersion,
			f.head[0], FrameVersion)
	}
	f.Flags, f.Bytes = f.head[1], size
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

// maxSpareBytes is more than a heartbeat or a reply takes.
const maxSpareBytes = 1 << 10

func (f *Incoming) decodeMessage(r io.Reader, size int) error {
	b := f.spare
	if f.spare = nil; cap(b) < size {
		b = make([]byte, size)
	}
	if _, err := io.ReadFull(r, b[:size]); err != nil {
		return fmt.Errorf("%w: message of %d bytes: %v", raft.ErrCorrupt, size, err)
	}
	m, err := f.registry.Decode(b[:size:size])
	switch {
	case errors.Is(err, transport.ErrUnknownKind):
		f.unknown++
	case err != nil:
		f.malformedErr = err
		if f.malformed++; f.malformed > maxMalformed {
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

// isSelfContained reports whether a body is known not to refer to the bytes it was decoded from.
func isSelfContained(body raft.Body) bool {
	switch body.(type) {
	case *message.Heartbeat, *message.HeartbeatReply, *message.AppendEntriesReply,
		*message.ProposeReply, *message.ReadIndex, *message.ReadIndexReply:
		return true
	}
	return false
}
