package raft

import (
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"slices"
	"time"
)

// EntryKind says what the data of an entry is.
type EntryKind uint8

// The kinds of entry. The numbers are part of the disk and wire format.
const (
	EntryCommand       EntryKind = 1 // a command for the state machine
	EntryConfiguration EntryKind = 2 // a configuration, see [EncodeConfiguration]
	EntryNoop          EntryKind = 3 // no data
	EntryRestore       EntryKind = 4 // a chunk of a backup that is being restored
	// EntrySession is a command with a client session for deduplication. The state machine sees it as an EntryCommand.
	EntrySession EntryKind = 5
)

// Entry is an entry of the log (§5.3). Data must not be changed: the log, the state machine and the
// messages to followers may share its memory.
type Entry struct {
	Term  Term
	Index Index
	Kind  EntryKind

	head uint8  // the size of the frame's header, or 0 if the entry is not encoded yet
	sum  uint32 // the frame's checksum

	// Time is when the leader appended the entry. The leader uses its own clock, unless the other voters' clocks show
	// it to be wrong. Every command has a time. Time is zero for entries that no leader has appended, such as the
	// initial configuration.
	//
	// The state machine sees the maximum of the times up to this entry. That value never decreases, and is the same on
	// every member. If clocks were ahead and are set back, Time does not jump back, but advances 10% slower until the
	// clocks catch up. Several commands can have the same time, so use Index to order or identify them.
	Time time.Time
	Data []byte
}

// ID returns the term and index of the entry.
func (e *Entry) ID() LogID { return LogID{e.Term, e.Index} }

// A frame is the encoded form of an entry. It is checksummed once, when the entry is made; the same
// bytes go to disk and to the followers. Little endian:
//
//	0   size   uint32  bytes after the first 8
//	4   crc    uint32  CRC-32C of those bytes
//	8   kind   uint8   plus 128 if the entry has a time
//	9   term   uint64
//	17  index  uint64
//	25  time   uint64  see [EncodeTime]; left out if the entry has none
//	33  data
const (
	frameSizeAt  = 0
	frameCRCAt   = 4
	frameKindAt  = 8
	frameTermAt  = 9
	frameIndexAt = 17
	frameTimeAt  = 25
	hasTime      = 128 // a flag in the kind byte
)

// The sizes of frames, for those who write a store or a transport. A frame is the encoded form of
// an entry, see [Entry.AppendFrame].
const (
	// FrameHead is the size of a frame without its data, if the entry has a time. All entries that a leader appends
	// have one.
	FrameHead = 33
	// MinFrame is the size of the smallest frame, whose entry has neither a time nor data.
	MinFrame = 25
	// MaxFrameData is the limit for the data of any entry. Members are usually configured with a lower limit.
	MaxFrameData = 1<<30 - 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of b. It protects everything that members write to disk or send.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// NewChecksum returns a hash that computes the [Checksum] of what is written to it.
func NewChecksum() hash.Hash32 { return crc32.New(castagnoli) }

// FrameBytes returns the size of the entry's frame.
func (e *Entry) FrameBytes() int {
	if e.head == 0 {
		return len(e.AppendFrame(nil))
	}
	return int(e.head) + len(e.Data)
}

// MakeEntry returns an entry without a time, encoded by [Entry.Encode].
func MakeEntry(buf []byte, term Term, index Index, kind EntryKind, data []byte) (Entry, []byte) {
	e := Entry{Term: term, Index: index, Kind: kind, Data: data}
	buf = e.Encode(buf)
	return e, buf
}

// Encode appends the entry's frame to buf, and returns the extended buf. It also updates the entry to what
// [DecodeFrame] would return: Data then points into buf, and Time is in UTC. If buf has capacity for [FrameHead] and
// the data, Encode allocates nothing.
func (e *Entry) Encode(buf []byte) []byte {
	at := len(buf)
	e.chooseHead()
	buf = e.AppendFrame(buf)
	f := buf[at:len(buf):len(buf)]
	e.sum, e.Data = Checksum(f[8:]), f[e.head:]
	binary.LittleEndian.PutUint32(f[frameCRCAt:], e.sum)
	return buf
}

// Seal is like [Entry.Encode], but leaves Data where it is. The caller must not change that memory afterwards.
func (e *Entry) Seal() {
	e.chooseHead()
	e.Data = slices.Clip(e.Data)
	head := e.AppendFrameHead(make([]byte, 0, FrameHead))
	e.sum = crc32.Update(Checksum(head[8:]), castagnoli, e.Data)
}

// chooseHead gives Time the form that a frame stores, and sets the size of the frame's header accordingly.
func (e *Entry) chooseHead() {
	e.head, e.sum = MinFrame, 0
	e.Time, _ = DecodeTime(EncodeTime(e.Time))
	if !e.Time.IsZero() {
		e.head = FrameHead
	}
}

// AppendFrame appends the entry's frame to dst, and returns the extended dst. It computes no
// checksum if the entry comes from [Entry.Encode], [Entry.Seal] or [DecodeFrame].
func (e *Entry) AppendFrame(dst []byte) []byte {
	if e.head == 0 {
		made := *e
		return made.Encode(dst)
	}
	return append(e.AppendFrameHead(dst), e.Data...)
}

// AppendFrameHead appends the part of the entry's frame that precedes Data, so that Data can be sent without a copy.
func (e *Entry) AppendFrameHead(dst []byte) []byte {
	if e.head == 0 {
		sealed := *e
		sealed.Seal()
		return sealed.AppendFrameHead(dst)
	}
	var head [FrameHead]byte
	f, kind := head[:e.head], byte(e.Kind)
	if e.head == FrameHead {
		kind |= hasTime
		binary.LittleEndian.PutUint64(f[frameTimeAt:], uint64(e.Time.UnixNano()))
	}
	binary.LittleEndian.PutUint32(f[frameSizeAt:], uint32(e.FrameBytes()-8))
	binary.LittleEndian.PutUint32(f[frameCRCAt:], e.sum)
	f[frameKindAt] = kind
	binary.LittleEndian.PutUint64(f[frameTermAt:], uint64(e.Term))
	binary.LittleEndian.PutUint64(f[frameIndexAt:], uint64(e.Index))
	return append(dst, f...)
}

// DecodeFrame decodes and verifies the frame at the start of b. It returns the entry, which shares
// b's memory, and the size of the frame. If the frame is damaged or incomplete, the error wraps
// [ErrCorrupt]; if a later release has added its kind, [ErrFormat].
func DecodeFrame(b []byte) (Entry, int, error) {
	if len(b) < MinFrame {
		return Entry{}, 0, fmt.Errorf("%w: entry frame cut off at %d bytes", ErrCorrupt, len(b))
	}
	kind, head := b[frameKindAt], MinFrame
	if kind&hasTime != 0 {
		kind, head = kind&^hasTime, FrameHead
	}
	size := int(binary.LittleEndian.Uint32(b[frameSizeAt:]))
	if size < head-8 || size-(head-8) > MaxFrameData {
		return Entry{}, 0, fmt.Errorf("%w: entry frame has an invalid size of %d bytes", ErrCorrupt, size)
	}
	if len(b)-8 < size {
		return Entry{}, 0, fmt.Errorf("%w: entry frame cut off: %d bytes, of which %d are left",
			ErrCorrupt, size, len(b)-8)
	}
	f := b[: 8+size : 8+size]
	if got, want := Checksum(f[8:]), binary.LittleEndian.Uint32(f[frameCRCAt:]); got != want {
		return Entry{}, 0, fmt.Errorf("%w: entry frame has checksum %08x, expected %08x",
			ErrCorrupt, got, want)
	}
	e := Entry{
		Kind:  EntryKind(kind),
		Term:  Term(binary.LittleEndian.Uint64(f[frameTermAt:])),
		Index: Index(binary.LittleEndian.Uint64(f[frameIndexAt:])),
		Data:  f[head:],
		head:  uint8(head),
		sum:   binary.LittleEndian.Uint32(f[frameCRCAt:]),
	}
	if e.Kind > EntrySession {
		return Entry{}, 0, fmt.Errorf("%w: the kind of entry %d is %d, which this program does not "+
			"know: run the newer program that wrote it", ErrFormat, e.Index, e.Kind)
	}
	if e.Kind < EntryCommand || e.Index == 0 {
		return Entry{}, 0, fmt.Errorf("%w: entry frame has invalid kind %d or index %d",
			ErrCorrupt, e.Kind, e.Index)
	}
	if head == FrameHead {
		n := binary.LittleEndian.Uint64(f[frameTimeAt:])
		e.Time, _ = DecodeTime(n)
		if e.Time.IsZero() {
			return Entry{}, 0, fmt.Errorf("%w: entry frame has invalid time %d", ErrCorrupt, n)
		}
	}
	return e, len(f), nil
}

// SnapshotMeta describes a snapshot.
type SnapshotMeta struct {
	Last          LogID         // the last entry that it covers
	Configuration Configuration // the configuration in effect at Last
	// Time is the time of the snapshot's last entry as state machines see it, which may be later than that entry's own
	// timestamp; see [Entry].Time. It is zero while the snapshot is being installed.
	Time  time.Time
	Bytes int64 // the snapshot's size, including its files
	Files int   // how many files the state machine has added
	// State is the index of the last entry that was passed to the state machine, or the last index of the snapshot that the
	// state machine has restored since. It is at most Last.Index, and no command lies between the two.
	State Index
	// Mark is set for a metadata-only snapshot. It does not contain the state, because the state machine stores that
	// itself (see fsm.Durable), or because the member is a [Witness].
	Mark bool
	// Restored is the log index at which a backup was last restored into the running group, or 0 if none was. It is
	// recorded only if the state machine is built with package typed.
	Restored Index
}
