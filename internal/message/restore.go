package message

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

// RestoreChunk is a chunk of a backup, and the data of a [raft.EntryRestore]. A series of chunks replaces the state of
// a running group: every member stages the chunks in log order, and restores the backup at the last one.
type RestoreChunk struct {
	ID uint64 // identifies the restore; chosen at random
	// Number is the chunk's position in the backup, starting at 0.
	Number uint32
	// Last marks the final chunk, in which Bytes and Sum are the size and checksum of the whole backup. The first chunk
	// is never the last, or a duplicate of it would repeat the restore.
	Last  bool
	Bytes uint64
	Sum   uint32
	// Abandon aborts the restore. The state stays as it is, and there is no Data.
	Abandon bool
	Data    []byte
}

// RestorePadding is a special chunk number that turns a [RestoreChunk] into a no-op entry, used to advance the log
// index. No real backup has this many chunks.
const RestorePadding = math.MaxUint32

// RestoreSkip is the chunk number of a no-op entry that also asks the leader to let the log skip ahead. The chunk's ID is
// the index to skip to.
const RestoreSkip = RestorePadding - 1

// SkipTo returns the index to which the chunk asks the log to skip, or 0 if it is another kind of chunk.
func (c *RestoreChunk) SkipTo() raft.Index {
	if c.Number != RestoreSkip {
		return 0
	}
	return raft.Index(c.ID)
}

// A [RestoreChunk] is encoded as follows. The first column is the byte offset, and integers are little endian.
//
//	0   id      uint64
//	8   number  uint32
//	12  flags   uint8   1 = Last, 2 = Abandon
//	13  bytes   uint64  0 except in the last chunk
//	21  sum     uint32  0 except in the last chunk
//	25  data
const (
	// RestoreHead is the size of an encoded chunk without its data.
	RestoreHead = 25

	restoreLast    = 1
	restoreAbandon = 2
)

// Encode returns the data of the entry. It shares no memory with c.
func (c *RestoreChunk) Encode() []byte {
	b := make([]byte, 0, RestoreHead+len(c.Data))
	b = binary.LittleEndian.AppendUint64(b, c.ID)
	b = binary.LittleEndian.AppendUint32(b, c.Number)
	flags := byte(0)
	if c.Last {
		flags |= restoreLast
	}
	if c.Abandon {
		flags |= restoreAbandon
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags), c.Bytes)
	b = binary.LittleEndian.AppendUint32(b, c.Sum)
	return append(b, c.Data...)
}

// DecodeRestoreChunk is the inverse of [RestoreChunk.Encode]. The chunk shares b's memory. Errors wrap
// [raft.ErrCorrupt], except the error for an unknown flag, which a newer release may have written.
func DecodeRestoreChunk(b []byte) (RestoreChunk, error) {
	if len(b) < RestoreHead {
		return RestoreChunk{}, fmt.Errorf("%w: chunk of a backup has only %d bytes", raft.ErrCorrupt,
			len(b))
	}
	flags := b[12]
	c := RestoreChunk{
		ID:      binary.LittleEndian.Uint64(b),
		Number:  binary.LittleEndian.Uint32(b[8:]),
		Last:    flags&restoreLast != 0,
		Abandon: flags&restoreAbandon != 0,
		Bytes:   binary.LittleEndian.Uint64(b[13:]),
		Sum:     binary.LittleEndian.Uint32(b[21:]),
		Data:    b[RestoreHead:],
	}
	switch {
	case flags > restoreLast|restoreAbandon:
		return RestoreChunk{}, format.Unknown("the set of flags in a chunk of a backup", flags)
	case c.Last && (c.Abandon || c.Number == 0):
		return RestoreChunk{}, fmt.Errorf("%w: chunk %d of a backup has flags %d", raft.ErrCorrupt,
			c.Number, flags)
	case !c.Last && (c.Bytes != 0 || c.Sum != 0):
		return RestoreChunk{}, fmt.Errorf("%w: chunk %d of a backup has a checksum and is not the last",
			raft.ErrCorrupt, c.Number)
	case c.Abandon && len(c.Data) > 0:
		return RestoreChunk{}, fmt.Errorf("%w: chunk that aborts a restore has %d bytes of data",
			raft.ErrCorrupt, len(c.Data))
	}
	return c, nil
}
