package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// This file places stream.buf within stream.blocks, so that each byte has the position within a block that it will have in the
// file. A direct write then needs no copy.

const (
	// keepBytes is the size of the largest buffer that is always kept for the next write.
	keepBytes = 4 << 20
	// keepBusyBytes is that size while the usual write is large. A sync.Pool would lose the buffer, because large
	// commands cause frequent collections.
	keepBusyBytes = 16 << 20
)

// bufferOffset returns where s.buf belongs in s.blocks.
func (s *stream) bufferOffset() int { return int(s.end % vfs.DirectAlignment) }

// growBuffer moves s.buf to its place, with room for n more bytes and for the rest of the last block. An append beyond that room
// is correct too, but costs two copies.
func (s *stream) growBuffer(n int) {
	offset := s.bufferOffset()
	if need := offset + len(s.buf) + n + vfs.DirectAlignment; need > len(s.blocks) {
		s.blocks = vfs.MakeAligned(need + need/4)
	} else if cap(s.buf) > 0 && &s.buf[:1][0] == &s.blocks[offset] {
		return
	}
	s.buf = append(s.blocks[offset:offset], s.buf...)
}

// growBufferFor makes room for the entries of a large write at once, so that the buffer is not copied each time that it grows.
func (s *stream) growBufferFor(writes []Write) {
	var bytes int64
	for i := range writes {
		entries := writes[i].Entries
		for j := range entries {
			bytes += int64(entries[j].FrameBytes())
		}
	}
	if bytes > batchBytes {
		// The buffer is flushed at the end of each segment, so it needs no more room than a segment has.
		s.growBuffer(int(min(bytes, s.last().size)))
	}
}

// wholeBlocks returns size bytes: the beginning of the file's last block, then s.buf, and then zeros up to the end of a block.
func (s *stream) wholeBlocks(beginning []byte, size int) []byte {
	s.growBuffer(0)
	blocks := s.blocks[s.bufferOffset()-len(beginning):][:size]
	clear(blocks[copy(blocks, beginning)+len(s.buf):])
	return blocks
}

// emptyBuffer prepares s.buf for the next write, after its bytes have become durable.
func (s *stream) emptyBuffer() {
	s.usualAppend += (int64(len(s.buf)) - s.usualAppend) / 8
	keep := keepBytes
	if s.usualAppend > batchBytes {
		keep = keepBusyBytes
	}
	s.buf = nil
	if len(s.blocks) > keep {
		s.blocks = nil
	}
}
