package snapshot

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Names that the tests of the formats need.
var (
	DecodeManifest = decodeManifest
	ContentName    = contentName
)

const (
	ReplyHead     = replyHead
	ManifestName  = manifestName
	MaxBadReplies = maxBadReplies
	SessionsName  = sessionsName
)

// PublishedName returns the directory of a snapshot.
func PublishedName(last raft.LogID) string { return publishedName(last, false) }

// RequestedChunk returns which chunk of which file a request asks for. It returns false if it asks
// for the manifest.
func RequestedChunk(request []byte) (chunk bool, file, n int) {
	p, _, _, err := decodeRequest(request)
	return err == nil && p.kind == fileChunk, int(p.file), int(p.n)
}

// DecodeRequest decodes a request and encodes it again.
func DecodeRequest(b []byte) (again []byte, err error) {
	p, cluster, group, err := decodeRequest(b)
	return encodeRequest(p, cluster, group), err
}

// DecodeReply does the same for a reply.
func DecodeReply(b []byte) (again []byte, err error) {
	r, err := decodeReply(b)
	return encodeReply(r, append(make([]byte, replyHead), r.data...)), err
}

// EncodeAgain does the same for a manifest.
func EncodeAgain(b []byte) (again []byte, err error) {
	m, err := decodeManifest(b)
	if err != nil {
		return nil, err
	}
	err = m.encode()
	return m.raw, err
}

// FixReply corrects the checksum at the beginning of a request or reply.
func FixReply(b []byte) {
	if len(b) > 4 {
		binary.LittleEndian.PutUint32(b, raft.Checksum(b[4:]))
	}
}

// FixManifest corrects the size and the checksum of a manifest.
func FixManifest(b []byte) {
	if n := len(b) - 4; n >= manifestHead {
		binary.LittleEndian.PutUint32(b[12:], uint32(n-manifestHead))
		binary.LittleEndian.PutUint32(b[n:], raft.Checksum(b[:n]))
	}
}

// Newer turns a manifest into one of the next version, with a correct checksum.
func Newer(b []byte) []byte {
	binary.LittleEndian.PutUint32(b[8:], manifestVersion+1)
	FixManifest(b)
	return b
}

// Hostile describes a manifest with a second file, as a malicious leader could make it.
type Hostile struct {
	Name                                     string
	Size                                     int64
	Twice, NoIndex, NoFiles, NoSHA, Trailing bool
	ConfigurationIndex                       raft.Index
	Last                                     raft.LogID // if not zero
	BadTime                                  bool
}

// Encode returns the manifest, with correct checksums.
func (h Hostile) Encode() []byte {
	stream := newDigest().info("")
	file := newDigest().info("name")
	switch h.Name {
	case "":
	case "-":
		file.Name = ""
	default:
		file.Name = h.Name
	}
	file.Size = h.Size
	m := manifest{group: "g", peer: "p", last: raft.LogID{Term: 1, Index: 1000},
		configuration: raft.Configuration{Index: h.ConfigurationIndex,
			Voters: []raft.Peer{{ID: "p", Addr: "h:1"}}},
		files: []fileInfo{stream, file}}
	if h.Twice {
		m.files = append(m.files, file)
	}
	if h.Last.Index > 0 {
		m.last = h.Last
	}
	if h.NoIndex {
		m.last.Index = 0
	}
	if h.NoFiles {
		m.files = nil
	}
	if h.NoSHA {
		m.files[1].SHA256 = nil
	}
	if h.BadTime {
		m.time = time.Unix(0, math.MaxInt64)
	}
	if err := m.encode(); err != nil {
		panic(err)
	}
	if h.BadTime {
		latest := binary.BigEndian.AppendUint64(nil, math.MaxInt64)
		m.raw[bytes.Index(m.raw, latest)] = 0xff
		FixManifest(m.raw)
	}
	if h.Trailing {
		m.raw = append(m.raw, 0)
		FixManifest(m.raw)
	}
	return m.raw
}

// WrongSHA returns the manifest with another SHA-256 for the stream.
func WrongSHA(raw []byte) []byte {
	m, err := decodeManifest(raw)
	if err != nil {
		panic(err)
	}
	m.files[0].SHA256[5] ^= 1
	if err := m.encode(); err != nil {
		panic(err)
	}
	return m.raw
}

// HostileFiles returns a manifest of n bytes that lists as many files as fit, all of them empty
// maps.
func HostileFiles(n int) []byte {
	b := append(make([]byte, 0, n), manifestMagic...)
	b = binary.LittleEndian.AppendUint32(b, manifestVersion)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = append(b, 0x81, 0xa5)
	b = append(b, "files"...)
	count := n - len(b) - 5 - 4
	b = append(b, 0xdd)
	b = binary.BigEndian.AppendUint32(b, uint32(count))
	for range count {
		b = append(b, 0x80)
	}
	b = append(b, 0, 0, 0, 0)
	FixManifest(b)
	return b
}
