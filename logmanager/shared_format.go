package logmanager

import (
	"encoding/binary"

	"github.com/jraft-go/jraft/raft"
)

// sharedVersion is the format version of a shared log's segments; see docs/internals/FORMAT.md. Segment headers,
// batches and most records are the same as in version 1.
const sharedVersion = 2

// Format version 2 adds these kinds of record. The table lists the fields of each record's body. A field marked
// "the rest" extends to the end of the body.
//
//	cut        term, index uint64: truncates the log after this entry; replaces recordTruncate
//	remove     length of the group id uint8, group id, note (the rest): removes the group
//	move       term, index uint64: a copy of the group's log begins, with the entry after this one
//	move more  term, index uint64: the copy continues after this entry
//	lost       number uint32, group id (the rest): marks the group's log as corrupt in a segment's checkpoint
//
// A move copies a group's entries to the end of the log, so that old segments can be deleted. The copied entries follow
// the move record in the same batch. They replace the originals only when a final recordState completes the move.
const (
	recordCut      = 22
	recordRemove   = 23
	recordMove     = 24
	recordMoveMore = 25
	recordLost     = 26

	idRecordBytes = recordHead + 16
)

// appendID appends a record whose body is the id of an entry.
func appendID(b []byte, kind byte, id raft.LogID) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint64(beginRecord(b, kind), uint64(id.Term))
	return endRecord(binary.LittleEndian.AppendUint64(b, uint64(id.Index)), at)
}

func decodeID(body []byte) (id raft.LogID, ok bool) {
	if len(body) != 16 {
		return id, false
	}
	id.Term = raft.Term(binary.LittleEndian.Uint64(body))
	id.Index = raft.Index(binary.LittleEndian.Uint64(body[8:]))
	return id, true
}

func appendLost(b []byte, number uint32, id raft.GroupID) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint32(beginRecord(b, recordLost), number)
	return endRecord(append(b, id...), at)
}

// decodeGroup decodes the body of a recordGroup or a recordLost. Both consist of a group's number and id.
func decodeGroup(body []byte) (number uint32, id raft.GroupID, ok bool) {
	if len(body) < 4 {
		return 0, "", false
	}
	return binary.LittleEndian.Uint32(body), raft.GroupID(body[4:]), true
}

func removeBytes(id raft.GroupID, note string) int { return recordHead + 1 + len(id) + len(note) }

func appendRemove(b []byte, id raft.GroupID, note string) []byte {
	at := len(b)
	b = append(append(beginRecord(b, recordRemove), byte(len(id))), id...)
	return endRecord(append(b, note...), at)
}

func decodeRemove(body []byte) (id raft.GroupID, note string, ok bool) {
	if len(body) == 0 || len(body) <= int(body[0]) {
		return "", "", false
	}
	end := 1 + int(body[0])
	id, note = raft.GroupID(body[1:end]), string(body[end:])
	return id, note, id.Validate() == nil && len(note) <= maxNoteBytes
}
