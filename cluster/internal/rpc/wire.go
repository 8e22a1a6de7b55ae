package rpc

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const wireVersion = 1

// The kinds of frames. A reader skips those that it does not know.
const (
	kindRequest = 1 // a part of a request
	// kindReply carries a part of the reply to a request.
	kindReply = 2
	// kindFailure carries a part of an error, which is sent in place of a reply.
	kindFailure = 3
	kindCancel  = 4 // the caller has given up
	// kindProbe tells the server that the caller is still waiting for the reply to a request.
	kindProbe = 5

	// kindRefusal rejects a request. It is sent in the acknowledgement of the batch that carried the request.
	kindRefusal = 6 // the frame's data is the error
	// kindUnknown tells a waiting caller that the server does not have its request, so no reply will come. It is sent
	// in the acknowledgement of a kindProbe frame.
	kindUnknown = 7

	// kindFarewell announces that the sender of the batch or acknowledgement is shutting down; see farewell.go.
	kindFarewell = 8

	// kindStamp numbers a batch of frames, so that the receiver can detect duplicates; see stamp.go.
	kindStamp = 9 // the first frame of a batch
	// kindToken is the first frame of an acknowledgement. Its id field is a short-lived token, which the peer must echo
	// in later batches to prove that they are recent.
	kindToken = 10
	// kindStale tells a sender that its batch was ignored as possibly too old; see kindToken. The frame's id field is
	// the receiver's uptime in nanoseconds.
	kindStale = 11

	// kindOneWay, in an acknowledgement, reports a one-way network failure: the batch has arrived, but batches in the
	// opposite direction don't.
	kindOneWay = 12

	// kindTimeout directly precedes each part of a request that has a deadline. Its id field is the time left, in
	// nanoseconds, so the clocks of the two processes need not agree.
	kindTimeout = 13

	// kindLife follows the stamp. Its id field is the random ID of the sender's cluster. A process of another cluster may have
	// taken over the receiver's ID and address, and must not serve the batch.
	kindLife = 14
)

const (
	maxServiceBytes = 64
	// frameOverhead is the maximum size of a frame's header.
	frameOverhead = 1 + 8 + 1 + maxServiceBytes + 3*binary.MaxVarintLen32
)

// batch is a list of frames that are sent in one transport request or response.
type batch struct {
	addr   string // the sender's address, to which replies go
	frames []frame
}

// find returns the id field of the first frame in b that has the given kind.
func (b batch) find(kind byte) (id uint64, found bool) {
	for i := range b.frames {
		if b.frames[i].kind == kind {
			return b.frames[i].id, true
		}
	}
	return 0, false
}

// timeoutOf returns how much longer the caller of the request in frame i waits. It is not positive if that is unknown.
func (b batch) timeoutOf(i int) time.Duration {
	if i == 0 || b.frames[i-1].kind != kindTimeout {
		return 0
	}
	return time.Duration(b.frames[i-1].id)
}

// frame is one element of a batch: a part of a request or reply, or a control message.
type frame struct {
	kind byte
	// id identifies the request, and is chosen by the caller. Some control frames use the field for another value.
	id      uint64
	service []byte // set only for requests
	total   int    // length of the whole body
	offset  int    // position of data in the whole body
	data    []byte
}

// whole returns a frame that carries all of data in one part.
func whole(kind byte, id uint64, data []byte) frame {
	return frame{kind: kind, id: id, total: len(data), data: data}
}

func appendHead(b []byte, addr string) []byte { return AppendBytes(append(b, wireVersion), addr) }

func (f frame) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(append(b, f.kind), f.id)
	b = binary.AppendUvarint(AppendBytes(b, f.service), uint64(f.total))
	return AppendBytes(binary.AppendUvarint(b, uint64(f.offset)), f.data)
}

// decodeBatch decodes a batch. The frames share memory with b.
func decodeBatch(b []byte) (batch, error) {
	r := Fields{Rest: b}
	if v := r.Byte(); v != wireVersion {
		return batch{}, fmt.Errorf("%w: a batch of version %d, this process reads version %d",
			raft.ErrFormat, v, wireVersion)
	}
	all := batch{addr: string(r.Bytes())}
	for len(r.Rest) > 0 {
		f := frame{kind: r.Byte(), id: r.Uint64(), service: r.Bytes()}
		total, offset := r.Number(), r.Number()
		f.data = r.Bytes()
		if total > MaxBytes || offset > total || uint64(len(f.data)) > total-offset {
			return batch{}, fmt.Errorf("%w: a part of %d bytes at %d of %d", raft.ErrCorrupt,
				len(f.data), offset, total)
		}
		f.total, f.offset = int(total), int(offset)
		all.frames = append(all.frames, f)
	}
	return all, r.Err()
}

// assembly collects the parts of a request or a reply, which arrive in any order.
type assembly struct {
	body    []byte
	missing int
}

// add copies f's data into the body, and reports whether the body is complete.
func (a *assembly) add(f *frame) bool {
	if a.body == nil {
		a.body, a.missing = make([]byte, f.total), f.total
	}
	if f.total != len(a.body) {
		return false
	}
	a.missing -= copy(a.body[f.offset:], f.data)
	return a.missing == 0
}

// AppendBytes appends a length and the bytes of s, for [Fields.Bytes] to read.
func AppendBytes[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Fields decodes the fields of a body in sequence. Reading past the end returns zero values, and makes Err fail.
type Fields struct {
	Rest  []byte
	short bool
}

// Err returns an error if a field was cut short.
func (r *Fields) Err() error {
	if r.short {
		return fmt.Errorf("%w: a request or a reply ends inside a field", raft.ErrCorrupt)
	}
	return nil
}

func (r *Fields) take(n uint64) []byte {
	if n > uint64(len(r.Rest)) {
		*r = Fields{short: true}
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Byte reads one byte.
func (r *Fields) Byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint64 reads eight bytes, little endian.
func (r *Fields) Uint64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Number reads a uvarint.
func (r *Fields) Number() uint64 {
	n, size := binary.Uvarint(r.Rest)
	if size <= 0 {
		*r = Fields{short: true}
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

// Bytes reads a length, and that many bytes. The result shares memory with the body.
func (r *Fields) Bytes() []byte { return r.take(r.Number()) }
