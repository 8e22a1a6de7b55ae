package mesh

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Compressed data has the same layout in frames and in replies, in little endian:
//
//	0  size    uint32, the number of bytes after decompression
//	4  blocks  DEFLATE blocks (RFC 1951) up to the end, none of which is marked as final
//
// The blocks may refer to data that was compressed earlier on the same stream. So even a frame with a single command
// shrinks, if that command resembles the previous commands. Only data that was sent compressed counts as history, so
// the first frame must shrink by itself.
const (
	sizeBytes = 4
	// historyBytes is how far back a DEFLATE block can refer.
	historyBytes = 32 << 10
)

// deflater compresses a sequence of byte slices for one inflater.
type deflater struct {
	writer *flate.Writer
	// out receives the writer's output. It is empty between calls.
	out bytes.Buffer
}

func newDeflater(level int) *deflater {
	d := new(deflater)
	d.writer, _ = flate.NewWriter(&d.out, level) // NewWriter fails only for an invalid level.
	return d
}

// compress appends the compressed form of data to dst. If that would save less than an eighth, it returns dst and
// false, and the caller must send the data uncompressed.
func (d *deflater) compress(dst, data []byte) (_ []byte, shrunk bool) {
	d.out = *bytes.NewBuffer(binary.LittleEndian.AppendUint32(dst, uint32(len(data))))
	defer func() { d.out = bytes.Buffer{} }()
	// Writes to a bytes.Buffer can't fail.
	_, _ = d.writer.Write(data)
	_ = d.writer.Flush()
	if d.out.Len()-len(dst) > len(data)-len(data)/8 {
		// The inflater will never see this data, so later blocks must not refer to it.
		d.clearHistory()
		return dst, false
	}
	return d.out.Bytes(), true
}

// clearHistory makes the next result of compress independent of all earlier data.
func (d *deflater) clearHistory() { d.writer.Reset(&d.out) }

// inflater decompresses the results of one deflater, in their order. The zero value is ready to use.
type inflater struct {
	reader io.Reader
	// history is the last historyBytes of the data that has been decompressed.
	history []byte
}

// decompress returns the decompressed data, reusing buffer if that is large enough. If the data would exceed limit
// bytes, decompress fails before it allocates any memory.
func (in *inflater) decompress(buffer, compressed []byte, limit int) ([]byte, error) {
	if len(compressed) < sizeBytes {
		return nil, fmt.Errorf("%w: compressed data of %d bytes is too short for its header", raft.ErrCorrupt,
			len(compressed))
	}
	size := binary.LittleEndian.Uint32(compressed)
	if int64(size) > int64(limit) {
		return nil, fmt.Errorf("%w: compressed data expands to %d bytes, at most %d are allowed; use the same "+
			"WithMaxMessageBytes on all members", raft.ErrTooLarge, size, limit)
	}
	blocks := bytes.NewReader(compressed[sizeBytes:])
	defer blocks.Reset(nil)
	if in.reader == nil {
		in.reader = flate.NewReader(blocks)
	} else if err := in.reader.(flate.Resetter).Reset(blocks, in.history); err != nil {
		return nil, err
	}
	data := slices.Grow(buffer[:0], int(size))[:size]
	if _, err := io.ReadFull(in.reader, data); err != nil {
		// The cause is not wrapped, because callers would take io.EOF for the orderly end of a stream.
		return nil, fmt.Errorf("%w: decompress %d bytes: %v", raft.ErrCorrupt, size, err)
	}
	// Check that no data is left. The sender never marks a DEFLATE block as final, so valid input ends with
	// io.ErrUnexpectedEOF instead of io.EOF.
	if n, err := in.reader.Read(make([]byte, 1)); n > 0 || err != io.ErrUnexpectedEOF {
		return nil, fmt.Errorf("%w: compressed data does not end after the %d bytes that it announces",
			raft.ErrCorrupt, size)
	}
	in.addHistory(data)
	return data, nil
}

func (in *inflater) addHistory(data []byte) {
	data = data[max(len(data)-historyBytes, 0):]
	excess := max(len(in.history)+len(data)-historyBytes, 0)
	in.history = append(slices.Delete(in.history, 0, excess), data...)
}
