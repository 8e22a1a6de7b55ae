package apply

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"reflect"
	"slices"
)

// This file stores a result with encoding/gob, if gob reproduces it exactly.

// gobForm is one of the two ways to store a value with gob.
type gobForm int

const (
	// registeredForm is an interface value, with the tag resultGob. Every process that has registered the type can decode it.
	registeredForm gobForm = iota
	// unregisteredForm is the concrete value, with the tag resultOfType. A process must have had the type to decode it.
	unregisteredForm
	gobForms
)

// encode returns the stored form of value, which has the type t and the fingerprint was. It returns nil if decoding would not
// reproduce the value. For example, gob drops unexported fields, and decodes empty slices and pointers to zero as nil.
func (t *resultType) encode(value any, was fingerprint) []byte {
	switch {
	case was.huge || was.cyclic || was.guarded || was.lossy:
		return nil
	case was.dynamic:
		// A lasting encoder would describe the type within an interface only for the first result that has it.
		if b, _ := newGobStream(t).encode(registeredForm, value, was); b != nil {
			return b
		}
		b, _ := newGobStream(t).encode(unregisteredForm, value, was)
		return b
	}
	s, _ := t.streams.Get().(*gobStream)
	if s == nil {
		s = newGobStream(t)
		if s.describe(value) != nil {
			return nil
		}
	}
	b, reusable := s.encodeInBestForm(value, was)
	if reusable {
		t.streams.Put(s)
	}
	return b
}

// registrationInterval is the number of results after which an unregistered type is tried as a registered one again, in case the
// program registers it late. Trying takes longer than encoding the result.
const registrationInterval = 64

// encodeInBestForm is [gobStream.encode] for the first form that reproduces value.
func (s *gobStream) encodeInBestForm(value any, was fingerprint) (b []byte, reusable bool) {
	if s.unregistered%registrationInterval == 0 {
		if b, reusable = s.encode(registeredForm, value, was); b != nil || !reusable {
			return b, reusable
		}
	}
	if b, reusable = s.encode(unregisteredForm, value, was); b != nil {
		s.unregistered++
	}
	return b, reusable
}

// gobStream encodes results of one type. It is reused, because a new encoder and a new decoder take tens of microseconds
// to learn a type.
type gobStream struct {
	typ     *resultType
	buffer  bytes.Buffer
	encoder *gob.Encoder
	// decoder checks the encoder's output. It is nil until it is first needed.
	decoder *gob.Decoder
	// description holds the messages in which the encoder has described the type. Every stored result repeats them.
	description []byte
	// proven is true for each form in which the decoder has reproduced a value.
	proven [gobForms]bool
	// unregistered counts the results that were stored in unregisteredForm.
	unregistered uint
	// boxed holds a value during its encoding as an interface, which saves an allocation.
	boxed any
}

func newGobStream(t *resultType) *gobStream {
	s := &gobStream{typ: t}
	s.encoder = gob.NewEncoder(&s.buffer)
	return s
}

// describe sets s.description, which is what the first encoding of a value has more than the second.
func (s *gobStream) describe(value any) error {
	if err := s.write(unregisteredForm, value); err != nil {
		return err
	}
	first := bytes.Clone(s.buffer.Bytes())
	err := s.write(unregisteredForm, value)
	s.description = first[:max(len(first)-s.buffer.Len(), 0)]
	return err
}

// write replaces the content of s.buffer by the encoding of value.
func (s *gobStream) write(form gobForm, value any) (err error) {
	defer func() { s.boxed, err = nil, panicked(recover(), err) }()
	s.buffer.Reset()
	if form == registeredForm {
		s.boxed, value = value, &s.boxed
	}
	return s.encoder.Encode(value)
}

// encode returns the stored form of value, or nil if that form would not reproduce it. The stream is not reusable once its decoder
// has failed.
func (s *gobStream) encode(form gobForm, value any, was fingerprint) (b []byte, reusable bool) {
	if (form == unregisteredForm && !s.typ.ownsID) || s.write(form, value) != nil {
		return nil, true
	}
	b = make([]byte, 0, 1+typeIDBytes+len(s.description)+s.buffer.Len())
	if form == registeredForm {
		b = append(b, resultGob)
	} else {
		b = binary.LittleEndian.AppendUint64(append(b, resultOfType), s.typ.id)
	}
	b = append(append(b, s.description...), s.buffer.Bytes()...)
	if s.proven[form] && !was.doubtful {
		return b, true
	}

	if s.decoder == nil {
		s.buffer = *bytes.NewBuffer(slices.Concat(s.description, s.buffer.Bytes()))
		s.decoder = gob.NewDecoder(&s.buffer)
	}
	target := s.typ.typ
	if form == registeredForm {
		target = anyType
	}
	decoded, err := decodeGob(s.decoder, target)
	if err != nil || fingerprintOf(decoded) != was {
		return nil, err == nil
	}
	s.proven[form] = true
	return b, true
}

var anyType = reflect.TypeFor[any]()

// decodeValue decodes a stored result with the tag resultGob or resultOfType. b is what follows the tag.
func decodeValue(tag byte, b []byte) (any, error) {
	target := anyType
	if tag == resultOfType {
		var err error
		if target, b, err = cutResultType(b); err != nil {
			return nil, err
		}
	}
	return decodeGob(gob.NewDecoder(bytes.NewReader(b)), target)
}

func decodeGob(d *gob.Decoder, target reflect.Type) (value any, err error) {
	defer func() { err = panicked(recover(), err) }()
	v := reflect.New(target)
	err = d.DecodeValue(v)
	return v.Elem().Interface(), err
}

// panicked converts a panic in a type's own encoding methods into an error. If r is nil, it returns err.
func panicked(r any, err error) error {
	if r != nil {
		return fmt.Errorf("panic: %v", r)
	}
	return err
}
