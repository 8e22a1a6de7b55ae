package logmanager

import (
	"math"

	"github.com/jraft-go/jraft/raft"
)

// dialect is all that differs between the two versions of the log's format, and between the logs
// that are kept in them. No other code asks which version it works on.
type dialect struct {
	// What is stored, see docs/internals/FORMAT.md.

	version  uint32 // in the head of each segment
	lastKind byte   // of records; those above it belong to a later release

	// cutsByIndex: a truncation is recorded as an index. Otherwise the record names the entry that
	// remains, and so it can be replayed without the entries before it. See barrier.
	cutsByIndex bool
	// compactsAtOpening: replay compacts a log up to the base that a segment's opening records.
	// Otherwise a restart brings back all compacted entries whose segments still exist.
	compactsAtOpening bool
	// groupsInOrder: groups are numbered 1, 2, 3, and an opening lists them in that order.
	groupsInOrder bool

	// Earlier releases can't read a log beyond these limits.
	maxSegmentBytes int64
	maxEntries      raft.Index // of one group, without a compaction

	// What suits one group, or thousands.

	// spanBytes, unless it is 0, makes the index sparse: an extent takes all of a group's batches that
	// begin within so many bytes. It needs cutsByIndex, which keeps cuts ahead of a batch's entries.
	spanBytes int64
	// openSegments is how many complete segments stay open. An older one is open while it is read.
	openSegments int
	// openings is how many times its opening fits into a new segment. With many groups, one could
	// otherwise be all opening.
	openings int64
	// isolatesDamage: a damaged batch costs one group its log. Otherwise the log is refused, unless
	// snapshots cover the damaged segment.
	isolatesDamage bool
	// assertsWrites: a write that does not fit its log is a broken invariant, and not an error.
	assertsWrites bool
}

// memberDialect is that of [Segments].
var memberDialect = dialect{
	version: segmentVersion, lastKind: recordReset,
	cutsByIndex: true, groupsInOrder: true,
	maxSegmentBytes: math.MaxInt64, maxEntries: math.MaxUint64,
	spanBytes: 64 << 10, openSegments: math.MaxInt, openings: 1,
	assertsWrites: true,
}

// hostDialect is that of [Shared].
var hostDialect = dialect{
	version: sharedVersion, lastKind: recordLost,
	compactsAtOpening: true,
	maxSegmentBytes:   1 << 30, maxEntries: math.MaxInt32,
	openSegments: 32, openings: 2,
	isolatesDamage: true,
}

// cutBytes returns the size of the record that appendCut appends.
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

// decodeCut returns the entry with which a record makes l end. It returns false if the record is
// not a cut, or does not fit l.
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
