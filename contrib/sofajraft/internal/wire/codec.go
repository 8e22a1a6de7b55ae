package wire

import (
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed is wrapped by the errors of [Decode].
var ErrMalformed = errors.New("malformed message of sofa-jraft")

// Message is a protobuf message of sofa-jraft. Its only method passes each field to the coder in wire order, and serves
// for both encoding and decoding.
type Message interface{ fields(c *coder) }

// coder is a visitor for the fields of a [Message]. When encoding, it appends every field to its output. When decoding,
// it carries one parsed value, and stores it in the field with the matching number.
type coder struct {
	decodes bool
	out     []byte

	number protowire.Number // the number of the field that was just parsed
	kind   protowire.Type
	varint uint64
	bytes  []byte
	err    error

	// Bit n of these masks says whether protobuf field n is required, and whether it was seen in the input.
	required, seen uint64
}

// Encode returns the proto2 encoding of m. It includes all required fields, even those that are zero.
func Encode(m Message) []byte {
	c := coder{}
	m.fields(&c)
	return c.out
}

// Decode reads all of b into m, which must be zero. Byte fields share the memory of b. Unknown
// fields are skipped.
func Decode(b []byte, m Message) error {
	c := coder{decodes: true}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return fmt.Errorf("%w: %T: %w", ErrMalformed, m, protowire.ParseError(n))
		}
		b, c.number, c.kind = b[n:], number, kind
		switch kind {
		case protowire.VarintType:
			c.varint, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			c.bytes, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			return fmt.Errorf("%w: %T: field %d: %w", ErrMalformed, m, number, protowire.ParseError(n))
		}
		b = b[n:]
		m.fields(&c)
		if c.err != nil {
			return fmt.Errorf("%w: %T: field %d: %w", ErrMalformed, m, number, c.err)
		}
	}
	// The required fields are normally recorded as a side effect of decoding. If the input was empty, that has not
	// happened, so visit the message's fields once now.
	c.number = 0
	if c.required == 0 {
		m.fields(&c)
	}
	if lacks := c.required &^ c.seen; lacks != 0 {
		return fmt.Errorf("%w: %T lacks required fields (%b)", ErrMalformed, m, lacks)
	}
	return nil
}

// parsed reports whether field n was just parsed, and checks its type.
func (c *coder) parsed(n protowire.Number, kind protowire.Type) bool {
	if c.number != n {
		return false
	}
	if c.kind != kind {
		c.err = fmt.Errorf("has wire type %d, want %d", c.kind, kind)
		return false
	}
	return true
}

// require notes that field n is required. All required fields have numbers below 64.
func (c *coder) require(n protowire.Number) {
	c.required |= 1 << n
	if c.number == n {
		c.seen |= 1 << n
	}
}

func (c *coder) putVarint(n protowire.Number, v uint64) {
	c.out = protowire.AppendVarint(protowire.AppendTag(c.out, n, protowire.VarintType), v)
}

func (c *coder) putBytes(n protowire.Number, b []byte) {
	c.out = protowire.AppendBytes(protowire.AppendTag(c.out, n, protowire.BytesType), b)
}

func (c *coder) int64(n protowire.Number, v *int64) {
	c.require(n)
	if !c.decodes {
		c.putVarint(n, uint64(*v))
	} else if c.parsed(n, protowire.VarintType) {
		*v = int64(c.varint)
	}
}

func (c *coder) optInt64(n protowire.Number, v **int64) {
	switch {
	case c.decodes && c.parsed(n, protowire.VarintType):
		read := int64(c.varint)
		*v = &read
	case !c.decodes && *v != nil:
		c.putVarint(n, uint64(**v))
	}
}

func (c *coder) int32(n protowire.Number, v *int32) {
	wide := int64(*v)
	c.int64(n, &wide)
	if wide < math.MinInt32 || wide > math.MaxInt32 {
		c.err = fmt.Errorf("%d is not an int32", wide)
	}
	*v = int32(wide)
}

func (c *coder) bool(n protowire.Number, v *bool) {
	number := int64(protowire.EncodeBool(*v))
	c.int64(n, &number)
	*v = number != 0
}

func (c *coder) optBool(n protowire.Number, v **bool) {
	switch {
	case c.decodes && c.parsed(n, protowire.VarintType):
		read := c.varint != 0
		*v = &read
	case !c.decodes && *v != nil:
		c.putVarint(n, protowire.EncodeBool(**v))
	}
}

func (c *coder) string(n protowire.Number, v *string) {
	c.require(n)
	if !c.decodes {
		c.putBytes(n, []byte(*v))
	} else if c.parsed(n, protowire.BytesType) {
		*v = string(c.bytes)
	}
}

// optString encodes or decodes an optional string, which is omitted if empty.
func (c *coder) optString(n protowire.Number, v *string) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = string(c.bytes)
	} else if !c.decodes && *v != "" {
		c.putBytes(n, []byte(*v))
	}
}

// optBytes omits a nil slice, but encodes an empty one, because sofa-jraft distinguishes the two.
func (c *coder) optBytes(n protowire.Number, v *[]byte) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = c.bytes[:len(c.bytes):len(c.bytes)]
	} else if !c.decodes && *v != nil {
		c.putBytes(n, *v)
	}
}

func (c *coder) requiredBytes(n protowire.Number, v *[]byte) {
	c.require(n)
	if !c.decodes && *v == nil {
		*v = []byte{}
	}
	c.optBytes(n, v)
}

func (c *coder) strings(n protowire.Number, v *[]string) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = append(*v, string(c.bytes))
	} else if !c.decodes {
		for _, s := range *v {
			c.putBytes(n, []byte(s))
		}
	}
}

func (c *coder) byteStrings(n protowire.Number, v *[][]byte) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = append(*v, c.bytes)
	} else if !c.decodes {
		for _, b := range *v {
			c.putBytes(n, b)
		}
	}
}

func (c *coder) message(n protowire.Number, v Message) {
	c.require(n)
	if !c.decodes {
		c.putBytes(n, Encode(v))
	} else if c.parsed(n, protowire.BytesType) {
		c.err = Decode(c.bytes, v)
	}
}

// optional encodes or decodes an optional message, which is absent if *v is nil.
func optional[T any, M interface {
	*T
	Message
}](c *coder, n protowire.Number, v *M) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = new(T)
		c.err = Decode(c.bytes, *v)
	} else if !c.decodes && *v != nil {
		c.putBytes(n, Encode(*v))
	}
}

// repeated encodes or decodes a list of messages.
func repeated[T any, M interface {
	*T
	Message
}](c *coder, n protowire.Number, v *[]T) {
	if c.decodes && c.parsed(n, protowire.BytesType) {
		*v = append(*v, *new(T))
		c.err = Decode(c.bytes, M(&(*v)[len(*v)-1]))
	} else if !c.decodes {
		for i := range *v {
			c.putBytes(n, Encode(M(&(*v)[i])))
		}
	}
}
