package pack

import (
	"encoding/base64"
	"errors"
	"hash/crc32"
	"reflect"
)

// cursor is a boundary between two entries of a listing, and the direction in which to read from there.
type cursor struct {
	// listing is the result of [Range.listing].
	listing uint32
	// after is the position just before the boundary, in the listing's order. It is nil at the start of the listing.
	after    *string
	backward bool
}

// An encoded cursor begins with one of these bytes. The position and a checksum follow.
const cursorForward, cursorBackward = 1, 2

var errCursor = errors.New("the cursor is damaged, or belongs to another listing; begin again without a cursor")

func (c cursor) encode() string {
	b := append([]byte{cursorForward}, *c.after...)
	if c.backward {
		b[0] = cursorBackward
	}
	return base64.RawURLEncoding.EncodeToString(be.AppendUint32(b, crc32.Update(c.listing, crc32.IEEETable, b)))
}

// decodeCursor decodes a cursor of the given listing. The position is only ever compared, so a forged one does no harm.
func decodeCursor(text string, listing uint32) (cursor, error) {
	if text == "" {
		return cursor{listing: listing}, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < 1+crc32.Size {
		return cursor{}, errCursor
	}
	c := cursor{listing, new(string(b[1 : len(b)-crc32.Size])), b[0] == cursorBackward}
	if c.encode() != text {
		return cursor{}, errCursor
	}
	return c, nil
}

// listing returns a checksum of all that must stay the same from one page to the next. It leaves out the bounds From
// and Before, which may move, as "before now" does. It covers the kinds of all fields in a position, because a release
// may widen a uint32 to an int64, which is encoded differently.
func (r Range) listing(x *Index, mapKey reflect.Type) uint32 {
	span := r.matching(x)
	b := appendBoolKey(appendTextKey(make([]byte, 0, 128), span.From), span.Descending)
	if x != nil {
		b = x.key.appendKinds(appendTextKey(b, x.name))
	}
	return crc32.ChecksumIEEE(keyTypeOf(mapKey).appendKinds(b))
}

func (k *keyType) appendKinds(b []byte) []byte {
	for i := range k.parts {
		b = appendTextKey(b, string(kinds[k.parts[i].typ.form]))
	}
	return b
}
