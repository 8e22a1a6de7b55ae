package wire

import "encoding/binary"

// AppendBytes appends s to b, preceded by its length.
func AppendBytes[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Reader reads varints and length-prefixed strings from a byte slice. Reading past the end returns zero values.
type Reader struct {
	rest  []byte
	short bool
}

// NewReader returns a Reader of b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// Rest returns the bytes that were not read yet.
func (r *Reader) Rest() []byte { return r.rest }

// IsShort reports whether a read has gone past the end of the input.
func (r *Reader) IsShort() bool { return r.short }

// Number reads an unsigned varint.
func (r *Reader) Number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		*r = Reader{short: true}
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *Reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		*r = Reader{short: true}
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

// Bytes reads a string that [AppendBytes] has written. The result points into the input.
func (r *Reader) Bytes() []byte { return r.take(r.Number()) }
