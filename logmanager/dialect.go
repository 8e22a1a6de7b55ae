package logmanager

import (
	"math"

	"github.com/jraft-go/jraft/raft"
)

// dialect collects every difference between the two versions of the log format, and between the stores that use them.
// No other code checks the format version.
type dialect struct {
	// The first group of fields describes the on-disk format; see docs/internals/FORMAT.md.

	version uint32
	// lastKind is the highest known record kind. Higher kinds come from a later release.
	lastKind byte

	// cutsByIndex is true if a truncation record omits the term of the log's new last entry. Recovery must then read
	// the term from that entry, so its segment must be kept; see segment_barrier.go.
	cutsByIndex bool
	// compactsAtOpening is true if recovery reapplies the compactions that are recorded at the start of each segment.
	// Otherwise compacted entries reappear after a restart if their segments still exist.
	compactsAtOpening bool
	// groupsInOrder is true if groups must be numbered 1, 2, 3 and so on, and listed in that order at the start of each
	// segment.
	groupsInOrder bool

	// maxSegmentBytes limits the size of a segment file. It is a limit of the format.
	maxSegmentBytes int64
	// maxEntries limits the number of uncompacted entries in one group's log. It is a limit of the format.
	maxEntries raft.Index

	// The remaining fields don't affect the format. They differ because Segments usually stores one group, and Shared
	// stores thousands.

	// spanBytes, if not 0, makes the in-memory index sparse: it stores a group's file position about every spanBytes
	// bytes, and readers scan forward from there.
	//
	// It requires cutsByIndex. Otherwise a batch could contain both a truncated entry and its replacement, and a scan
	// could confuse them.
	spanBytes int64
	// openSegments is how many complete segments stay open. Older segments are open only while they are being read.
	openSegments int
	// openings is the minimum ratio of a segment's size to that of the group states stored at its start. It leaves
	// space for entries even with many groups.
	openings int64
	// isolatesDamage is true if corruption in one group's log leaves the other groups usable. Otherwise the store fails
	// to open, unless snapshots cover the corrupt segment.
	isolatesDamage bool
	// assertsWrites is true if a write that is inconsistent with the log fails an invariant check instead of
	// returning an error.
	assertsWrites bool
}

// memberDialect has the format settings of [Segments], the log store of a standalone member.
var memberDialect = dialect{
	version: segmentVersion, lastKind: recordReset,
	cutsByIndex: true, groupsInOrder: true,
	maxSegmentBytes: math.MaxInt64, maxEntries: math.MaxUint64,
	spanBytes: 64 << 10, openSegments: math.MaxInt, openings: 1,
	assertsWrites: true,
}

// hostDialect has the format settings of [Shared], the log store that all groups of a Host share.
var hostDialect = dialect{
	version: sharedVersion, lastKind: recordLost,
	compactsAtOpening: true,
	maxSegmentBytes:   1 << 30, maxEntries: math.MaxInt32,
	openSegments: 32, openings: 2,
	isolatesDamage: true,
}

// cutBytes returns the encoded size of a truncation record.
func (d *dialect) cutBytes() int {
	if d.cutsByIndex {
		return recordHead + 8
	}
	return idRecordBytes
}

// appendCut appends the record that removes the entries after last.
func (d *dialect) appendCut(b []byte, last raft.LogID) []byte {
	if d.cutsByIndex {
		return appendTruncate(b, last.Index+1)
	}
	return appendID(b, recordCut, last)
}

// decodeCut decodes a truncation record, and returns the last entry of l that remains. It returns false if the record
// is of another kind or is inconsistent with l.
func (d *dialect) decodeCut(kind byte, body []byte, l *groupLog) (last raft.LogID, ok bool) {
	if d.cutsByIndex {
		from, ok := decodeTruncate(body)
		if kind != recordTruncate || !ok || from <= l.base.Index || from > l.last.Index {
			return last, false
		}
		return l.idAt(from - 1), true
	}
	last, ok = decodeID(body)
	return last, kind == recordCut && ok && last.Term <= l.hard.Term && last.Index < l.last.Index &&
		(last.Index < l.base.Index || l.idAt(last.Index) == last)
}
