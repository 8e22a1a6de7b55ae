package logmanager

import (
	"math"

	"github.com/jraft-go/jraft/raft"
)

// dialect collects every difference between the two versions of the log format, and between the stores that use them.
// No other code checks the format version.
type dialect struct {
	// The first group of fields describes the stored format; see docs/internals/FORMAT.md.

	version uint32
	// lastKind is the highest known record kind. Higher kinds come from a later release.
	lastKind byte

	// cutsByIndex is true if a truncation record contains only an index. Otherwise it contains the term and index of
	// the last remaining entry, and can be replayed without the earlier entries. See barrier.
	cutsByIndex bool
	// compactsAtOpening is true if replay compacts each log up to the base recorded in a segment's opening batch.
	// Otherwise a restart restores all compacted entries whose segments still exist.
	compactsAtOpening bool
	// groupsInOrder is true if groups are numbered 1, 2, 3, and a segment's opening batch lists them in that order.
	groupsInOrder bool

	// Earlier releases can't read a log that exceeds maxSegmentBytes or maxEntries.
	maxSegmentBytes int64
	maxEntries      raft.Index // per group, between compactions

	// The remaining fields tune the store for one group or for thousands.

	// spanBytes, if not 0, makes the index sparse: one extent covers all of a group's batches that begin within this
	// many bytes. It requires cutsByIndex, under which a truncation record never follows entries in the same batch.
	spanBytes int64
	// openSegments is how many complete segments stay open. Older segments are open only while they are being read.
	openSegments int
	// openings is the minimum size of a new segment, as a multiple of its opening batch. With many groups, that batch
	// could otherwise fill the whole segment.
	openings int64
	// isolatesDamage is true if a corrupt batch loses only the log of its own group. Otherwise the store fails to
	// open, unless snapshots cover the corrupt segment.
	isolatesDamage bool
	// assertsWrites is true if a write that is inconsistent with the log fails an invariant check instead of
	// returning an error.
	assertsWrites bool
}

// memberDialect is the dialect of [Segments].
var memberDialect = dialect{
	version: segmentVersion, lastKind: recordReset,
	cutsByIndex: true, groupsInOrder: true,
	maxSegmentBytes: math.MaxInt64, maxEntries: math.MaxUint64,
	spanBytes: 64 << 10, openSegments: math.MaxInt, openings: 1,
	assertsWrites: true,
}

// hostDialect is the dialect of [Shared].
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
