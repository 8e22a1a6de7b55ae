package logmanager

import (
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

// The disk format, see docs/internals/FORMAT.md. All numbers are little endian, all checksums
// CRC-32C.
const (
	segmentMagic   = "JRAFTLOG"
	segmentVersion = 1
	segmentHead    = 512 // bytes before the first batch
	// reusedAt is the offset of the header byte that says whether the file was recycled from an older segment.
	reusedAt = 507
	saltAt   = 508 // offset of the salt in the segment header; zero means no salt

	batchMagic = 0x3142464a // "JFB1"
	batchHead  = 48
	alignment  = 8 // batches begin at multiples of this

	recordHead = 9 // size, crc, kind

	// closeBytes is the space reserved at the end of each segment, so that Close can always record a clean shutdown.
	closeBytes = batchHead + 16
)

// These are the values of the kind byte for records that are not log entries. All records, including entries, begin
// with a size, a checksum and the kind byte.
const (
	recordTruncate  = 16
	recordHardState = 17
	recordGroup     = 18
	recordState     = 19
	recordClose     = 20
	recordReset     = 21
)

// isEntry reports whether a record of that kind is an entry. Kinds from 128 on are entries that carry a timestamp.
func isEntry(kind byte) bool { return kind < recordTruncate || kind >= 128 }

// identity is the owner of a log. Every segment header contains it.
type identity struct {
	cluster string
	peer    raft.PeerID
}

// segmentSalt derives a segment's checksum salt from [SegmentOptions].Salt and the segment's number. It hashes them
// with SplitMix64, so that one segment's salt does not reveal the next one's. The result is 0 (no salt) only if the
// given salt is 0.
func segmentSalt(salt, number uint64) uint32 {
	if salt == 0 {
		return 0
	}
	x := salt + number*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return max(1, uint32((x^x>>31)>>32))
}

// encodeSegmentHead returns the header of a segment file. The table gives each field's offset, name and type:
//
//	0   magic    "JRAFTLOG"
//	8   version  uint32
//	12  crc      uint32  of bytes 0..11; the first 16 bytes keep their meaning in every version
//	16  crc      uint32  of bytes 20..511
//	20  number   uint64  the segment's number, starting at 1
//	28  size     uint64  the size of the file
//	36  lengths  uint8 of the cluster id, uint8 of the peer id
//	38  cluster id, peer id, zeros
//	507 reused   uint8   1 if the file was recycled from an older segment
//	508 salt     uint32  mixed into the checksums of batch headers; 0 means no salt
func encodeSegmentHead(s *segment, who identity, version uint32) []byte {
	b := make([]byte, segmentHead)
	copy(b, segmentMagic)
	binary.LittleEndian.PutUint32(b[8:], version)
	binary.LittleEndian.PutUint32(b[12:], raft.Checksum(b[:12]))
	binary.LittleEndian.PutUint64(b[20:], s.number)
	binary.LittleEndian.PutUint64(b[28:], uint64(s.size))
	b[36], b[37] = byte(len(who.cluster)), byte(len(who.peer))
	copy(b[38:], who.cluster)
	copy(b[38+len(who.cluster):], who.peer)
	if s.stale {
		b[reusedAt] = 1
	}
	binary.LittleEndian.PutUint32(b[saltAt:], s.salt)
	binary.LittleEndian.PutUint32(b[16:], raft.Checksum(b[20:]))
	return b
}

// readHead verifies the segment header b, which must have the given owner and format version. It stores in s the
// header's checksum salt, and whether the file was recycled.
func (s *segment) readHead(b []byte, who identity, version uint32) error {
	name := s.name
	if err := checkHead(name, b); err != nil {
		return err
	}
	if found := versionIn(b); found != version {
		return otherKindOfLog(name, found)
	}
	found, err := identityIn(name, b)
	if err != nil {
		return err
	}
	if found != who {
		return wrongOwner(name, found, who)
	}
	if n := binary.LittleEndian.Uint64(b[20:]); n != s.number {
		return corrupt(name, 20, fmt.Sprintf("the header belongs to segment %d", n))
	}
	if n := binary.LittleEndian.Uint64(b[28:]); n != uint64(s.size) {
		return corrupt(name, 28, fmt.Sprintf("the file has %d bytes, its head says %d", s.size, n))
	}
	s.salt, s.stale = binary.LittleEndian.Uint32(b[saltAt:]), b[reusedAt] != 0
	return nil
}

// checkHead verifies the length, magic, version and checksums of a segment header.
func checkHead(name string, b []byte) error {
	if len(b) < segmentHead {
		return corrupt(name, int64(len(b)), "the segment's head is truncated")
	}
	if string(b[:8]) != segmentMagic {
		return corrupt(name, 0, "not a log segment: wrong magic")
	}
	if raft.Checksum(b[:12]) != binary.LittleEndian.Uint32(b[12:]) {
		return corrupt(name, 8, "checksum of magic and version is wrong")
	}
	if v := versionIn(b); v != segmentVersion && v != sharedVersion {
		return otherVersion(name, v, sharedVersion)
	}
	if raft.Checksum(b[20:segmentHead]) != binary.LittleEndian.Uint32(b[16:]) {
		return corrupt(name, 16, "checksum of the segment's head is wrong")
	}
	return nil
}

func versionIn(head []byte) uint32 { return binary.LittleEndian.Uint32(head[8:]) }

func otherKindOfLog(name string, found uint32) error {
	whose, how := "a single member", "node.Start"
	if found == sharedVersion {
		whose, how = "a Host", "node.NewHost"
	}
	return fmt.Errorf("log store: %w: %s has format version %d, so it is the log of %s: open it "+
		"with %s, or choose another directory", raft.ErrFormat, name, found, whose, how)
}

func otherVersion(name string, found, known uint32) error {
	return fmt.Errorf("log store: %w", format.Version(name, found, known))
}

// identityIn returns the owner recorded in the segment header b.
func identityIn(name string, b []byte) (identity, error) {
	c, p := int(b[36]), int(b[37])
	if c > raft.MaxIDBytes || p > raft.MaxIDBytes {
		return identity{}, corrupt(name, 36, "the cluster id or peer id in the header is too long")
	}
	return identity{string(b[38 : 38+c]), raft.PeerID(b[38+c : 38+c+p])}, nil
}

func wrongOwner(name string, found, wanted identity) error {
	return fmt.Errorf("log store: %w: %s belongs to peer %q of cluster %q, "+
		"but this is peer %q of cluster %q",
		raft.ErrWrongCluster, name, found.peer, found.cluster, wanted.peer, wanted.cluster)
}

// batch is the header of a batch of records. The table gives each field's offset, name and type:
//
//	0   magic     uint32
//	4   crc       uint32  of bytes 8..47, XOR the segment's salt
//	8   segment   uint64  the number of the segment it was written to
//	16  sequence  uint64  the batch's number, counted across all segments from 1
//	24  back      uint32  how many preceding batches were written and synced together with this one
//	28  group     uint32  the number of the group, or 0 for the store's own records
//	32  payload   uint32  bytes that follow, without padding
//	36  records   uint32  the number of records in the payload
//	40  crc       uint32  of payload and padding
//	44  zero      uint32
//
// The random salt keeps clients from crafting a command that looks like a header. Recovery would take such a command in
// a torn write for a later write, and report corruption; see stream.checkEnd.
type batch struct {
	segment, sequence     uint64
	back, group           uint32
	payload, records, sum uint32
}

// padded returns the size of the payload with the zeros that align the next batch.
func (h *batch) padded() int64 { return (int64(h.payload) + alignment - 1) &^ (alignment - 1) }

// first returns the sequence number of the first batch that was written and synced together with h.
func (h *batch) first() uint64 { return h.sequence - uint64(h.back) }

func (h *batch) encode(b []byte, salt uint32) {
	binary.LittleEndian.PutUint32(b[0:], batchMagic)
	binary.LittleEndian.PutUint64(b[8:], h.segment)
	binary.LittleEndian.PutUint64(b[16:], h.sequence)
	binary.LittleEndian.PutUint32(b[24:], h.back)
	binary.LittleEndian.PutUint32(b[28:], h.group)
	binary.LittleEndian.PutUint32(b[32:], h.payload)
	binary.LittleEndian.PutUint32(b[36:], h.records)
	binary.LittleEndian.PutUint32(b[40:], h.sum)
	binary.LittleEndian.PutUint32(b[44:], 0)
	binary.LittleEndian.PutUint32(b[4:], raft.Checksum(b[8:batchHead])^salt)
}

func (h *batch) appendTo(b []byte, salt uint32) []byte {
	b = append(b, make([]byte, batchHead)...)
	h.encode(b[len(b)-batchHead:], salt)
	return b
}

// decode decodes the batch header at the start of b. It returns false if the header is invalid or does not belong to
// seg.
func (h *batch) decode(b []byte, seg *segment) bool {
	if len(b) < batchHead || binary.LittleEndian.Uint32(b) != batchMagic ||
		binary.LittleEndian.Uint32(b[4:]) != raft.Checksum(b[8:batchHead])^seg.salt {
		return false
	}
	*h = batch{
		segment:  binary.LittleEndian.Uint64(b[8:]),
		sequence: binary.LittleEndian.Uint64(b[16:]),
		back:     binary.LittleEndian.Uint32(b[24:]),
		group:    binary.LittleEndian.Uint32(b[28:]),
		payload:  binary.LittleEndian.Uint32(b[32:]),
		records:  binary.LittleEndian.Uint32(b[36:]),
		sum:      binary.LittleEndian.Uint32(b[40:]),
	}
	return h.segment == seg.number && uint64(h.back) < h.sequence
}

// beginRecord appends a record header. The caller then appends the body, and calls endRecord.
func beginRecord(b []byte, kind byte) []byte { return append(b, 0, 0, 0, 0, 0, 0, 0, 0, kind) }

func endRecord(b []byte, at int) []byte {
	binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-8))
	binary.LittleEndian.PutUint32(b[at+4:], raft.Checksum(b[at+8:]))
	return b
}

// recordSize returns the size and kind of the record at the start of b. It returns false if b does
// not contain all of it.
func recordSize(b []byte) (n int, kind byte, ok bool) {
	if len(b) < recordHead {
		return 0, 0, false
	}
	size := uint64(binary.LittleEndian.Uint32(b))
	if size < recordHead-8 || size > uint64(len(b)-8) {
		return 0, 0, false
	}
	return int(size) + 8, b[8], true
}

// recordBody verifies a record and returns its body.
func recordBody(record []byte) ([]byte, bool) {
	if raft.Checksum(record[8:]) != binary.LittleEndian.Uint32(record[4:]) {
		return nil, false
	}
	return record[recordHead:], true
}

// The following functions encode the records other than log entries. The table lists the fields in the body of each
// kind of record. A field marked "the rest" extends to the end of the body.
//
//	truncate    index uint64: this entry and all after it are removed
//	hard state  term uint64, the output of raft.HardState.AppendVote (the rest)
//	group       number uint32, group id (the rest)
//	state       number uint32, hard state's term uint64, base term and index uint64, last term and
//	            index uint64, the output of AppendVote with a uint8 length prefix,
//	            group id (the rest)
//	close       7 zeros
//	reset       term uint64, index uint64: all entries are removed, and the log continues after this entry
func appendTruncate(b []byte, from raft.Index) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint64(beginRecord(b, recordTruncate), uint64(from))
	return endRecord(b, at)
}

func decodeTruncate(body []byte) (from raft.Index, ok bool) {
	if len(body) != 8 {
		return 0, false
	}
	return raft.Index(binary.LittleEndian.Uint64(body)), true
}

func appendReset(b []byte, id raft.LogID) []byte { return appendID(b, recordReset, id) }

func appendHardState(b []byte, hs raft.HardState) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint64(beginRecord(b, recordHardState), uint64(hs.Term))
	return endRecord(hs.AppendVote(b), at)
}

func appendGroup(b []byte, number uint32, id raft.GroupID) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint32(beginRecord(b, recordGroup), number)
	return endRecord(append(b, id...), at)
}

// state is a checkpoint of one group: its hard state and the bounds of its log.
type state struct {
	// number identifies the group in batch headers, in place of its longer ID.
	number     uint32
	hard       raft.HardState
	base, last raft.LogID
}

func appendState(b []byte, id raft.GroupID, g *state) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint32(beginRecord(b, recordState), g.number)
	for _, v := range [...]uint64{uint64(g.hard.Term), uint64(g.base.Term), uint64(g.base.Index),
		uint64(g.last.Term), uint64(g.last.Index)} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	lengthAt := len(b)
	b = g.hard.AppendVote(append(b, 0))
	b[lengthAt] = byte(len(b) - lengthAt - 1)
	return endRecord(append(b, id...), at)
}

const stateHead = 4 + 5*8 + 1

// stateBytes returns the size of the record that stores a group's hard state and log bounds.
func stateBytes(id raft.GroupID, g *state) int {
	var vote [raft.MaxVoteBytes]byte
	return recordHead + stateHead + len(g.hard.AppendVote(vote[:0])) + len(id)
}

// decodeState decodes the body of a state record.
func decodeState(body []byte) (id raft.GroupID, g state, ok bool) {
	if len(body) < stateHead || len(body) < stateHead+int(body[stateHead-1]) {
		return "", g, false
	}
	u := func(at int) uint64 { return binary.LittleEndian.Uint64(body[at:]) }
	vote := int(body[stateHead-1])
	id = raft.GroupID(body[stateHead+vote:])
	g.number = binary.LittleEndian.Uint32(body)
	g.hard.Term = raft.Term(u(4))
	g.hard.SetVote(body[stateHead : stateHead+vote])
	g.base = raft.LogID{Term: raft.Term(u(12)), Index: raft.Index(u(20))}
	g.last = raft.LogID{Term: raft.Term(u(28)), Index: raft.Index(u(36))}
	return id, g, g.number > 0 && id != "" && g.base.Index <= g.last.Index
}

// corrupt returns the error for damage at an offset of a file.
func corrupt(name string, offset int64, what string) error {
	next := "Keep the directory elsewhere. If the other members have a leader, start this member with an empty one, and it " +
		"gets everything from them. Otherwise this may be the only copy: run raftctl dir verify, which says how to save it"
	if isArchived(name) {
		next = "The member can run without this file. If a recovery needs its entries, inspect another member"
	}
	return advice.Add(fmt.Errorf("log store: %w: %s at offset %d: %s", raft.ErrCorrupt, name, offset, what), next)
}
