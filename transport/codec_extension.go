package transport

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Message fields that were added after protocol revision 0 are encoded in a block called the extension. It has two
// lists of numbers: one for the envelope, and one for the body if that uses the binary format. A list is a uint8 length
// and that many bytes of varints. New fields go at the end of a list. A receiver ignores extra numbers, and treats
// missing numbers as 0.
//
// A msgpack body always carries the extension, under its first key. A binary body follows its extension, except if its
// entries fill the message. Such a body has flagExtensible instead.
const (
	// flagExtensible announces that the sender can decode fields added after protocol revision 0. It is a bit in the
	// flags of an AppendEntries, a Heartbeat, or their replies.
	flagExtensible = 128

	extensionKey = "\xa3ext\xc4" // the msgpack encoding of the key "ext", and the type byte of its value
	// extensionRoom is enough for the extension of any message, so that it can be built on the stack.
	extensionRoom = 160
)

// envelopeFields encodes the fields of e, or decodes them if f.reading is set.
func envelopeFields(f *fields, e *envelope.Envelope) {
	field(f, &e.Understands)
	field(f, &e.Revision)
	field(f, &e.Life)
	field(f, &e.Incarnation)
	f.flag(&e.Member)
	f.flag(&e.Tentative)
	if f.reading || e.Recovered != 0 {
		field(f, &e.Recovered)
	}
}

// bodyFields encodes or decodes the fields that were added to binary bodies after revision 0, depending on f.reading.
func bodyFields(f *fields, body raft.Body) {
	switch b := body.(type) {
	case *message.Propose:
		field(f, &b.Unanswered)
		if f.reading || b.Retrying != 0 || b.Ordered {
			field(f, &b.Retrying)
		}
		if f.reading || b.Ordered {
			f.flag(&b.Ordered)
		}
	case *message.Heartbeat:
		field(f, &b.Pace.Interval)
		field(f, &b.Pace.RoundTrip)
		field(f, &b.Pace.Lateness)
		offer := b.Offer != message.CommitOffer{} || b.AsksDurable || b.LaggingFrom != 0
		room := b.WitnessRoom != message.WitnessRoom{} || b.Leaving || offer
		supportFields(f, &b.Support, b.KeepFrom != 0 || room)
		if f.reading || b.KeepFrom != 0 || room {
			field(f, &b.KeepFrom)
		}
		if f.reading || room {
			field(f, &b.WitnessRoom.Bytes)
			field(f, &b.WitnessRoom.Limit)
			f.flag(&b.WitnessRoom.Filling)
		}
		if f.reading || b.Leaving || offer {
			f.flag(&b.Leaving)
		}
		if f.reading || offer {
			field(f, &b.Offer.Index)
			field(f, &b.Offer.Incarnation)
		}
		if f.reading || b.AsksDurable || b.LaggingFrom != 0 {
			f.flag(&b.AsksDurable)
		}
		if f.reading || b.LaggingFrom != 0 {
			field(f, &b.LaggingFrom)
		}
	case *message.HeartbeatReply:
		field(f, &b.Applied)
		f.flag(&b.Replaying)
		field(f, &b.Wall)
		flags := b.ForwardOnly || b.Contradicts || b.Durable != 0
		witness := b.Witness != message.WitnessLog{} || flags
		supportFields(f, &b.Support, witness)
		if f.reading || witness {
			field(f, &b.Witness.Bytes)
			field(f, &b.Witness.Limit)
		}
		if f.reading || flags {
			f.flag(&b.ForwardOnly)
			f.flag(&b.Contradicts)
		}
		if f.reading || b.Durable != 0 {
			field(f, &b.Durable)
		}
	}
}

// fields either encodes or decodes a list of numbers, so that one function can define the order of fields for both
// directions.
type fields struct {
	out     [extensionRoom]byte
	n       int // the number of bytes used in out
	in      []byte
	reading bool
	bad     bool
}

// field encodes *v as the next varint in f, or decodes that varint into *v if f.reading is set.
func field[T ~uint8 | ~uint32 | ~uint64 | ~int64](f *fields, v *T) {
	if !f.reading {
		f.n += binary.PutUvarint(f.out[f.n:], uint64(*v))
		return
	}
	if len(f.in) == 0 {
		return
	}
	x, n := binary.Uvarint(f.in)
	if n <= 0 || uint64(T(x)) != x {
		f.in, f.bad = nil, true
		return
	}
	*v, f.in = T(x), f.in[n:]
}

// flag writes or reads the next number of a list as a boolean.
func (f *fields) flag(v *bool) {
	n := bitIf(1, *v)
	field(f, &n)
	if f.reading {
		*v = n != 0
	}
}

// write encodes and returns the extension of m. The result refers to f.out.
func (f *fields) write(m *raft.Message) []byte {
	f.n = 1
	envelopeFields(f, &m.Envelope)
	second := f.n
	f.n++
	bodyFields(f, m.Body)
	f.out[0], f.out[second] = byte(second-1), byte(f.n-second-1)
	return f.out[:f.n]
}

// hasFlags reports whether bodies of that kind are binary, and begin with flags.
func hasFlags(kind byte) bool { return kind >= kindAppendEntries && kind <= kindHeartbeatReply }

func isBinary(kind byte) bool {
	return hasFlags(kind) || kind == kindPropose || kind == kindProposeReply || kind == kindRelay
}

// appendExtended appends the encoded body of m to dst. It includes the extension if the message's revision has one.
// It also returns the kind byte for the message header.
func appendExtended(dst []byte, m *raft.Message) ([]byte, byte) {
	var f fields
	kind, start := kindOf(m.Body), len(dst)
	if isBinary(kind) && m.Envelope.Revision > envelope.Revision0 {
		return appendBody(append(append(dst, f.write(m)...), kind), m.Body), kindExtended
	}
	dst = appendBody(dst, m.Body)
	switch {
	case m.Envelope.Understands == envelope.Revision0 || len(dst) == start:
	case hasFlags(kind):
		dst[start] |= flagExtensible
	case !isBinary(kind):
		extension := f.write(m)
		pair := append(make([]byte, 0, extensionRoom), extensionKey...)
		pair = append(append(pair, byte(len(extension))), extension...)
		dst[start]++ // increment the key count of the msgpack fixmap; no body has more than 14 other keys
		dst = slices.Insert(dst, start+1, pair...)
	}
	return dst, kind
}

// extensionBytes returns how many bytes the fields of later protocol revisions add to the encoding of m.
func extensionBytes(m *raft.Message) int {
	var f fields
	switch binaryBody := isBinary(kindOf(m.Body)); {
	case binaryBody && m.Envelope.Revision > envelope.Revision0:
		return len(f.write(m)) + 1
	case !binaryBody && m.Envelope.Understands > envelope.Revision0:
		return len(extensionKey) + 1 + len(f.write(m))
	}
	return 0
}

// decodeExtended decodes the output of appendExtended into m. The parameter frames holds the encoded log entries that
// follow the body, if any.
func decodeExtended(m *raft.Message, kind byte, body, frames []byte) (err error) {
	var r reader
	var ofEnvelope, ofBody []byte
	switch {
	case kind == kindExtended:
		r.b = body
		ofEnvelope, ofBody = r.list(), r.list()
		kind = r.uint8()
		body = r.b
	case len(body) == 0:
	case hasFlags(kind) && body[0]&flagExtensible != 0:
		// flagExtensible does not say which protocol revision the sender supports, so assume the lowest that has the
		// flag.
		m.Envelope.Understands = envelope.Revision1
	case !isBinary(kind) && bytes.HasPrefix(body[1:], []byte(extensionKey)):
		r.b = body[1+len(extensionKey):]
		r.b = r.list()
		ofEnvelope = r.list()
	}
	f := fields{in: ofEnvelope, reading: true, bad: r.bad}
	envelopeFields(&f, &m.Envelope)
	if e := &m.Envelope; e.Revision > e.Understands || (len(ofEnvelope)+len(ofBody) > 0 &&
		(e.Understands == envelope.Revision0 || (isBinary(kind) && e.Revision == envelope.Revision0))) {
		f.bad = true
	}
	if !f.bad {
		if m.Body, err = decodeBody(kind, body, frames, m.Term); err != nil {
			return err
		}
		f.in = ofBody
		bodyFields(&f, m.Body)
	}
	if f.bad {
		return corrupt("extension of a message of kind %d is malformed", kind)
	}
	return nil
}

// list reads a uint8 length, and that many bytes.
func (r *reader) list() []byte { return r.bytes(int(r.uint8())) }
