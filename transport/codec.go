package transport

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// WireVersion is the version of the encoding that [Encode] writes and [Decode] reads.
const WireVersion = 1

var (
	// ErrUnknownKind means that [Decode] read an intact message of a kind that only a later release knows. Ignore the
	// message.
	ErrUnknownKind = errors.New("unknown kind of message")
	// ErrWireVersion means that [Decode] read a message in another version of the encoding, or that the releases of two
	// processes are too far apart. Upgrade the older side.
	ErrWireVersion = errors.New("unknown wire version")
)

// A message has the following layout on the wire, in little endian. The checksum covers the head, which is everything
// but the entries. Entry frames have their own checksums, which are computed once for both disk and wire.
//
//	0       version  uint8
//	1       kind     uint8
//	2       head     uint32  bytes of the head, counted from byte 0, without the checksum
//	6       term     uint64
//	14      cluster, group, from, to: each a uint8 length and that many bytes
//	        body     up to head
//	head    crc      uint32  CRC-32C of bytes 0 to head
//	head+4  frames   entry frames (AppendEntries and Relay only), up to the end
const (
	kindAt = 1
	headAt = 2
	termAt = 6
	idsAt  = 14

	crcBytes = 4
	minBytes = idsAt + 4 + crcBytes
	// maxNumber is an upper bound on valid terms and indexes. No real group reaches it, and it keeps arithmetic on
	// decoded numbers from overflowing.
	maxNumber = 1 << 62
)

// The kinds of messages. The numbers are part of the wire format, and are never reused.
const (
	kindRequestVote        = 1
	kindRequestVoteReply   = 2
	kindAppendEntries      = 3
	kindAppendEntriesReply = 4
	kindHeartbeat          = 5
	kindHeartbeatReply     = 6
	kindReadIndex          = 7
	kindReadIndexReply     = 8
	kindPropose            = 9
	kindProposeReply       = 10

	kindInstallSnapshot      = 11
	kindInstallSnapshotReply = 12
	kindTimeoutNow           = 13
	kindAskMembers           = 14
	kindMembers              = 15

	kindExtended      = 16 // an extension, followed by the kind and the binary body of the wrapped message
	kindHello         = 17
	kindLocated       = 18
	kindReport        = 19
	kindHostHeartbeat = 20
	kindRelay         = 21
	kindRelayReply    = 22
	kindSurvey        = 23
	lastKind          = kindSurvey

	// kindRequest is added to a RequestKind to form the kind byte of an encoded request (see Transport.Call). Lower
	// values are for one-way messages.
	kindRequest = 64
)

// Encode appends the message's encoding to dst and returns the extended slice. For frequent messages it does not
// allocate if dst has [EncodedBytes] of spare capacity. If the message has an invalid id or no body, [Decode] will
// reject the result.
func Encode(dst []byte, m *raft.Message) []byte {
	if head, ok := m.Body.(message.HeadOf); ok {
		return encodeHead(dst, head.Message)
	}
	dst = encodeHead(dst, m)
	entries := message.EntriesOf(m.Body)
	for i := range entries {
		dst = entries[i].AppendFrame(dst)
	}
	return dst
}

// encodeHead appends the part of the message's encoding that precedes the frames of its entries.
func encodeHead(dst []byte, m *raft.Message) []byte {
	start := len(dst)
	dst = append(dst, WireVersion, 0, 0, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Term))
	dst = appendID(dst, m.Cluster)
	dst = appendID(dst, string(m.Group))
	dst = appendID(dst, string(m.From))
	dst = appendID(dst, string(m.To))
	dst, kind := appendExtended(dst, m)
	head := dst[start:]
	head[kindAt] = kind
	binary.LittleEndian.PutUint32(head[headAt:], uint32(len(head)))
	return binary.LittleEndian.AppendUint32(dst, raft.Checksum(head))
}

// EncodedBytes returns an upper bound on the number of bytes that [Encode] appends. The result is exact for bulk
// messages, which carry entries or commands.
func EncodedBytes(m *raft.Message) int {
	n := minBytes + len(m.Cluster) + len(m.Group) + len(m.From) + len(m.To) + extensionBytes(m)
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		n += appendEntriesBytes
		if b.Origin != 0 {
			n += originBytes
		}
		if b.Probe != 0 {
			n += probeBytes
		}
		for i := range b.Entries {
			n += b.Entries[i].FrameBytes()
		}
	case *message.Relay:
		n += appendEntriesBytes
		for i := range b.Entries {
			n += b.Entries[i].FrameBytes()
		}
	case *message.Propose:
		n += proposeBytes
		for i := range b.Commands {
			n += commandBytes + len(b.Commands[i].Data)
		}
	case *message.ProposeReply:
		n += proposeReplyBytes + placedBytes*len(b.At)
	case *message.InstallSnapshot:
		n += installBytes + len(raft.EncodeConfiguration(b.Meta.Configuration))
	case *message.Members:
		n += 2*smallBodyBytes + len(raft.EncodeConfiguration(b.Configuration))
	case *message.Heartbeat:
		n += smallBodyBytes + len(b.Addr)
	case *message.HostHeartbeat:
		n += hostHeartbeatBytes(b)
	case *message.Survey:
		n += surveyBytes
	case *message.Report:
		n += smallBodyBytes + len(b.Schema)
	case *message.AskMembers:
		n += smallBodyBytes + len(b.Addr)
	case *message.Locate:
		n += smallBodyBytes + len(b.Addr)
	case *message.RequestVote:
		n += 2*smallBodyBytes + len(b.Addr) // it has twice as many fields as other small bodies
	default:
		n += smallBodyBytes
	}
	return n
}

// Decode decodes b, which must be exactly one message. Entries and forwarded commands refer to b's memory, so do not
// modify or reuse b while the message is in use. Decode allocates at most a small multiple of len(b), whatever b
// contains.
//
// An error wraps [raft.ErrCorrupt] or, for a message of another release, [ErrUnknownKind] or
// [ErrWireVersion].
func Decode(b []byte) (raft.Message, error) { return decode(b, nil) }

// decode decodes a message. If known is not nil, it reuses the id strings that known has interned.
func decode(b []byte, known *Registry) (raft.Message, error) {
	head, frames, err := decodeHead(b)
	if err != nil {
		return raft.Message{}, err
	}
	m, body, err := decodeEnvelope(head, known)
	if err != nil {
		return raft.Message{}, err
	}
	if err := decodeExtended(&m, b[kindAt], body, frames); err != nil {
		return raft.Message{}, fmt.Errorf("message from %s for %s in group %s: %w", m.From, m.To,
			m.Group, err)
	}
	return m, nil
}

// decodeHead splits an encoded message into its head, which is everything but the log entries, and the rest. It checks
// the wire version, and the head's length and checksum.
func decodeHead(b []byte) (head, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, corrupt("the message is empty")
	}
	if b[0] != WireVersion {
		return nil, nil, fmt.Errorf("%w %d, this process uses %d", ErrWireVersion, b[0], WireVersion)
	}
	if len(b) < minBytes {
		return nil, nil, corrupt("message of %d bytes is too short", len(b))
	}
	n := int(binary.LittleEndian.Uint32(b[headAt:]))
	if n < minBytes-crcBytes || n > len(b)-crcBytes {
		return nil, nil, corrupt("message of %d bytes has an invalid header length of %d", len(b), n)
	}
	if got, want := raft.Checksum(b[:n]), binary.LittleEndian.Uint32(b[n:]); got != want {
		return nil, nil, corrupt("message head has checksum %08x, want %08x", got, want)
	}
	return b[:n:n], b[n+crcBytes:], nil
}

// decodeEnvelope decodes the fields that every message has: term, cluster, group, sender and receiver. It also returns
// the body, still encoded.
func decodeEnvelope(head []byte, known *Registry) (m raft.Message, body []byte, err error) {
	var ids encodedIDs
	at := idsAt
	for _, id := range [...]*[]byte{&ids.cluster, &ids.group, &ids.from, &ids.to} {
		if at >= len(head) || at+1+int(head[at]) > len(head) {
			return raft.Message{}, nil, corrupt("message head of %d bytes ends inside its ids", len(head))
		}
		*id = head[at+1:][:head[at]]
		at += 1 + len(*id)
	}
	m.Term = raft.Term(binary.LittleEndian.Uint64(head[termAt:]))
	if !known.lookUp(&ids, &m) {
		err = ids.copyTo(&m, head[kindAt] == kindRequest+byte(JoinRequest))
	}
	switch {
	case err != nil:
		return raft.Message{}, nil, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	case m.From == m.To:
		return raft.Message{}, nil, corrupt("message from %s to itself", m.From)
	case m.Term >= maxNumber:
		return raft.Message{}, nil, corrupt("message has term %d, which is out of range", m.Term)
	}
	return m, head[at:], nil
}

// appendID appends a length-prefixed id. An id of more than 255 bytes is invalid, and is encoded as empty.
func appendID(dst []byte, id string) []byte {
	if len(id) > 255 {
		id = ""
	}
	return append(append(dst, byte(len(id))), id...)
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", raft.ErrCorrupt, fmt.Sprintf(format, args...))
}
