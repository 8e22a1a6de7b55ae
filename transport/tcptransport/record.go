package tcptransport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Each end of a connection sends [mesh.TCPPreface] and the version, and then records, little
// endian:
//
//	0  kind     uint8
//	1  call     uint32  chosen by the caller; 0 outside of calls
//	5  length   uint32
//	9  payload  that many bytes
const (
	version   = 1
	headBytes = 9
)

// The kinds of records. The numbers are part of the wire format, and are never reused.
const (
	kindHello = 1 // the handshake header, as alternating key and value strings
	// A kindRefusal record carries an error as two strings, a reason code and a text. It fails the call whose ID it
	// has, or the whole connection if the ID is 0.
	kindRefusal = 2
	kindFrame   = 3
	kindEnd     = 4 // the orderly end of a stream, after all its frames
	kindRequest = 5
	kindCancel  = 6
	kindPart    = 7 // a part of a reply, with more to follow
	kindReply   = 8 // the last part of a reply
)

// These are the sizes of the read buffers, and the limits on record payloads. A record must fit into the read buffer,
// unless it is a kindFrame record, which carries Raft messages.
const (
	// helloBufferBytes is the size of the read buffer for the handshake. A client gets a larger buffer only after it
	// has authenticated.
	helloBufferBytes = 4 << 10
	// streamBufferBytes is small, because the bytes of a large message that pass through the buffer are copied once more.
	streamBufferBytes = 32 << 10
	dataBufferBytes   = 128 << 10

	maxStringBytes = 2 << 10
	partBytes      = 64 << 10
)

// errClosed means that the peer closed the connection. It differs from io.EOF, which means that a stream ended in an
// orderly way.
var errClosed = fmt.Errorf("the peer closed the connection: %w", io.ErrUnexpectedEOF)

// buffers pools the memory for records that are being written, and for large messages that are arriving.
var buffers mesh.Buffers

func emptyBuffer(room int) *[]byte {
	b := buffers.Get(room)
	*b = (*b)[:0]
	return b
}

// head is the fixed-size header that precedes each record's payload on the wire.
type head struct {
	kind   byte
	call   uint32
	length uint32
}

func (h head) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(append(b, h.kind), h.call)
	return binary.LittleEndian.AppendUint32(b, h.length)
}

func (h head) unexpected() error {
	return fmt.Errorf("%w: unexpected record of kind %d, with %d bytes", raft.ErrCorrupt, h.kind,
		h.length)
}

func preface() []byte { return append([]byte(mesh.TCPPreface), version) }

func appendRecord(b []byte, kind byte, call uint32, payload []byte) []byte {
	return append(head{kind, call, uint32(len(payload))}.append(b), payload...)
}

func appendFrame(b []byte, f *mesh.Outgoing) []byte { return appendFrameAround(b, f, nil) }

// appendFrameAround appends a record with the result of [mesh.Outgoing.AppendAround].
func appendFrameAround(b []byte, f *mesh.Outgoing, inserts *[]mesh.Insert) []byte {
	b = head{kind: kindFrame}.append(b)
	start := len(b)
	b = f.AppendAround(b, inserts)
	length := len(b) - start
	if inserts != nil {
		length += f.InsertedBytes()
	}
	binary.LittleEndian.PutUint32(b[start-4:], uint32(length))
	return b
}

func appendHello(b []byte, h mesh.Header) []byte {
	var payload []byte
	for _, key := range slices.Sorted(maps.Keys(h)) {
		for _, value := range h[key] {
			payload = appendString(appendString(payload, key), value)
		}
	}
	return appendRecord(b, kindHello, 0, payload)
}

func decodeHello(b []byte) (mesh.Header, error) {
	fields, ok := decodeStrings(b)
	if !ok || len(fields)%2 != 0 {
		return nil, fmt.Errorf("%w: malformed handshake", raft.ErrCorrupt)
	}
	h := make(mesh.Header)
	for pair := range slices.Chunk(fields, 2) {
		h[pair[0]] = append(h[pair[0]], pair[1])
	}
	return h, nil
}

func appendRefusal(b []byte, call uint32, err error) []byte {
	reason, text := mesh.EncodeRefusal(err)
	return appendRecord(b, kindRefusal, call, appendString(appendString(nil, reason), text))
}

// refusal is an error that the peer sent with a known reason code.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func decodeRefusal(b []byte) error {
	fields, ok := decodeStrings(b)
	if !ok || len(fields) < 2 {
		return fmt.Errorf("%w: malformed refusal", raft.ErrCorrupt)
	}
	if err := mesh.DecodeRefusal(fields[0], fields[1]); err != nil {
		return refusal{err}
	}
	return fmt.Errorf("refused by the peer: %s", fields[1])
}

// appendString appends s with a uint16 length prefix. It truncates s to maxStringBytes.
func appendString(b []byte, s string) []byte {
	s = s[:min(len(s), maxStringBytes)]
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(s))), s...)
}

func decodeStrings(b []byte) (fields []string, ok bool) {
	for len(b) >= 2 {
		end := 2 + int(binary.LittleEndian.Uint16(b))
		if end > len(b) {
			break
		}
		fields, b = append(fields, string(b[2:end])), b[end:]
	}
	return fields, len(b) == 0
}

// reader reads records. The bytes that it returns are valid until the next call.
type reader struct{ *bufio.Reader }

func newReader(r io.Reader, size int) reader { return reader{bufio.NewReaderSize(r, size)} }

func readError(err error) error {
	if errors.Is(err, io.EOF) {
		return errClosed
	}
	return err
}

func (r reader) take(n int) ([]byte, error) {
	b, err := r.Peek(n)
	if err == nil {
		_, err = r.Discard(n)
	}
	return b, readError(err)
}

func (r reader) head() (head, error) {
	b, err := r.take(headBytes)
	if err != nil {
		return head{}, err
	}
	return head{b[0], binary.LittleEndian.Uint32(b[1:]), binary.LittleEndian.Uint32(b[5:])}, nil
}

func (r reader) payload(h head) ([]byte, error) {
	if h.length > uint32(r.Size()) {
		return nil, h.unexpected()
	}
	return r.take(int(h.length))
}

func (r reader) record() (head, []byte, error) {
	h, err := r.head()
	if err != nil {
		return h, nil, err
	}
	payload, err := r.payload(h)
	return h, payload, err
}

// expect returns the payload of the next record, which must have the given kind. If the peer sent an error record
// instead, expect returns that error.
func (r reader) expect(kind byte) ([]byte, error) {
	h, payload, err := r.record()
	switch {
	case err != nil:
		return nil, err
	case h.kind == kindRefusal:
		return nil, decodeRefusal(payload)
	case h.kind != kind:
		return nil, h.unexpected()
	}
	return payload, nil
}

// hello reads the peer's side of the handshake: the magic bytes, the version and the header. It fails at the first
// wrong magic byte, without waiting for more data.
func (r reader) hello() (mesh.Header, error) {
	for i := range len(mesh.TCPPreface) {
		b, err := r.Peek(i + 1)
		if err != nil {
			return nil, readError(err)
		}
		if b[i] != mesh.TCPPreface[i] {
			b, _ = r.Peek(r.Buffered())
			return nil, mesh.WrongPreface(string(b))
		}
	}
	b, err := r.take(len(mesh.TCPPreface) + 1)
	if err != nil {
		return nil, err
	}
	if theirs := b[len(b)-1]; theirs != version {
		return nil, fmt.Errorf("%w: the peer uses version %d of tcptransport, this process %d; "+
			"upgrade the older one", transport.ErrWireVersion, theirs, version)
	}
	if b, err = r.expect(kindHello); err != nil {
		return nil, err
	}
	return decodeHello(b)
}
