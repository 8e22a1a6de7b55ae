package logmanager

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

const (
	// windowBytes is the minimum that a reader reads from disk at once.
	windowBytes = 64 << 10
	// chunkBytes limits the size of an allocation that several entries share, because a reference to one of them
	// keeps the whole allocation alive.
	chunkBytes = 64 << 10
)

// reader collects the entries of one call of Read.
type reader struct {
	maxBytes int
	next, hi raft.Index // the indexes of the next and the last entry to collect
	entries  []raft.Entry
	bytes    int // the encoded size of the collected entries
	// chunk is the buffer into which encoded entries are currently copied.
	chunk []byte
	full  bool
	window
}

// batches scans the segment batch by batch, starting at the given offset, and appends one group's entries to r.entries.
// The parameter to is the last index wanted.
func (r *reader) batches(group uint32, at int64, to raft.Index) error {
	for r.next <= to && !r.full {
		head, err := r.read(at, batchHead)
		if err != nil {
			return err
		}
		var h batch
		if !h.decode(head, r.segment) {
			return corrupt(r.segment.name, at, "expected a batch here")
		}
		if h.group == group {
			if err := r.batch(at+batchHead, at+batchHead+int64(h.payload), to); err != nil {
				return err
			}
		}
		at += batchHead + h.padded()
	}
	return nil
}

// batch decodes the entries in the byte range [at, end) of the segment, up to the given index, and appends them to
// r.entries. The range must lie within one batch.
func (r *reader) batch(at, end int64, to raft.Index) error {
	for at < end && r.next <= to && !r.full {
		b, err := r.read(at, int(min(raft.MinFrame, end-at)))
		if err != nil {
			return err
		}
		if len(b) < recordHead {
			return corrupt(r.segment.name, at, "a record is truncated")
		}
		n := int64(binary.LittleEndian.Uint32(b)) + 8
		if n < recordHead || n > end-at {
			return corrupt(r.segment.name, at, fmt.Sprintf("a record claims to have %d bytes", n))
		}
		if isEntry(b[8]) && n >= raft.MinFrame {
			if err := r.entry(at, int(n), raft.Index(binary.LittleEndian.Uint64(b[17:]))); err != nil {
				return err
			}
		}
		at += n
	}
	return nil
}

func (r *reader) entry(at int64, n int, index raft.Index) error {
	if index < r.next {
		return nil
	}
	frame, err := r.read(at, n)
	if err != nil {
		return err
	}
	if r.bytes > 0 && r.bytes+n > r.maxBytes {
		r.full = true
		return nil
	}
	e, _, err := raft.DecodeFrame(r.keep(frame))
	if err != nil {
		return corrupt(r.segment.name, at, err.Error())
	}
	if e.Index != r.next {
		return corrupt(r.segment.name, at, fmt.Sprintf("found entry %d, want %d", e.Index, r.next))
	}
	// At the first entry, preallocate the result, assuming that the other entries have the same size.
	if r.bytes == 0 {
		r.entries = slices.Grow(r.entries, min(int(r.hi-r.next)+1, r.maxBytes/n+1, chunkBytes/32))
	}
	r.entries = append(r.entries, e)
	r.bytes += n
	r.next++
	return nil
}

// keep returns a copy of an encoded entry.
func (r *reader) keep(frame []byte) []byte {
	if n := len(frame); cap(r.chunk)-len(r.chunk) < n {
		// Assume that the next entries have the same size, and leave no room that none of them could use.
		entries := min(int(r.hi-r.next+1), min(r.maxBytes-r.bytes, chunkBytes)/n)
		r.chunk = make([]byte, 0, n*max(entries, 1))
	}
	at := len(r.chunk)
	r.chunk = append(r.chunk, frame...)
	return r.chunk[at:]
}
