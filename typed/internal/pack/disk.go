package pack

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/typed/internal/btree"
)

// This file encodes a state whose Maps are on disk, for a checkpoint. The encoding is that of a snapshot, except that a
// reference stands in the place of each Map's entries.
//
// A program that reads the checkpoint uses the stored entries as they are, if it would encode them in the same way.
// Otherwise it decodes them as if they stood in the place of the reference. So a release may change its types exactly
// as it may for a state in memory.

// codeReference begins a reference, and is followed by its encoding as bytes. MessagePack never uses this code.
const codeReference = 0xc1

// reference says where the entries of a Map are, and how they are encoded.
type reference struct {
	Tree btree.Stored
	// Outline describes the Map's type, under the name "".
	Outline []byte
	// Key lists the parts of the keys, in the order of their encoding.
	Key []keyPart
}

type keyPart struct {
	// Name is the stored name of a field, or "" if the key is no struct.
	Name string
	Kind Kind
}

var referenceType = sync.OnceValue(func() *Type {
	t, err := Compile(reflect.TypeFor[reference](), Rules{})
	must(err)
	return t
})

// keyParts describes the keys of t, a typed.Map.
func (t *Type) keyParts() (parts []keyPart) {
	for _, part := range keyTypeOf(t.goMap.Key()).parts {
		parts = append(parts, keyPart{part.name, kinds[part.typ.form]})
	}
	return parts
}

func (t *Type) mapOutline() *Outline { return NewOutline([]Named{{Type: t, GoType: t.goMap}}) }

// Tree returns the table's tree, or nil if the table was never used.
func (t *Table) Tree() *btree.Tree { return t.tree }

// Refer makes d write references in place of the entries of each typed.Map. d must have been made directly after
// btree.Disk.Begin.
func (d *Draft) Refer() { d.refers = true }

func (w *writer) reference(t *Type, tree btree.Stored) {
	b, err := referenceType().Append(nil, &reference{tree, t.mapOutline().Append(nil), t.keyParts()})
	w.fail(err)
	w.b = append(w.b, codeReference)
	w.bytes(b)
}

// DecodeOnto is like [Type.Decode] for a stream, of which it buffers only a small part at a time. If disk is not nil, the
// entries of each typed.Map go there, and the call must run inside btree.Disk.Guard.
func (t *Type) DecodeOnto(disk *btree.Disk, src io.Reader, v any) error {
	return t.decode(reader{src: src, disk: disk}, v)
}

// DecodeCheckpoint is like [Type.DecodeOnto] for the output of a [Draft] with references.
func (t *Type) DecodeCheckpoint(disk *btree.Disk, src io.Reader, v any) error {
	return t.decode(reader{src: src, disk: disk, referred: map[uint64]*btree.Tree{}}, v)
}

var errReference = errors.New("a reference to a Map is damaged")

// reference decodes a reference into v, which need not be a typed.Map.
func (r *reader) reference(t *Type, v reflect.Value) {
	r.take(1)
	var ref reference
	if err := referenceType().Decode(r.next().data, &ref); err != nil || len(ref.Key) == 0 || ref.Tree.Len < 0 {
		r.fail(errReference)
		return
	}
	// Two fields that shared their entries must go on sharing the tree, or each would overwrite the other's.
	tree := r.referred[ref.Tree.Range]
	if tree == nil {
		tree = r.disk.Tree(ref.Tree)
		r.referred[ref.Tree.Range] = tree
	}
	stored, err := DecodeOutline(ref.Outline)
	if err == nil && t.form == formTable && slices.Equal(ref.Key, t.keyParts()) && t.mapOutline().encodesLike(stored) &&
		(!t.elem.callsUserCode || t.hasSameEncoders(r.disk) || t.reproduces(tree)) {
		TableIn(v).tree = tree
		return
	}
	err = readWritten(func(out func([]byte) error) error { return expand(tree, ref.Key, out) }, func(entries reader) error {
		entries.disk, entries.depth = r.disk, r.depth
		entries.value(t, v)
		return entries.end()
	})
	if err != nil {
		r.fail(err)
	}
}

// reproduces reports whether t, a typed.Map, decodes each value of a tree, and encodes it to the same bytes again. An
// outline can't show a change in what a method MarshalBinary writes.
func (t *Type) reproduces(tree *btree.Tree) bool {
	value := reflect.New(t.goMap.Elem())
	var encoded []byte
	for e := range tree.Scan("checking that this program encodes a Map's values as they are stored") {
		value.Elem().SetZero()
		err := t.elem.Decode(e.Value(), value.Interface())
		if err == nil {
			encoded, err = t.elem.Append(encoded[:0], value.Interface())
		}
		if err != nil || !bytes.Equal(encoded, e.Value()) {
			return false
		}
	}
	return true
}

// encodesLike reports whether the type with the name "" in o can hold each value of that type in stored, and gives it
// the same encoding. So o may have more fields, and wider integers.
func (o *Outline) encodesLike(stored *Outline) bool {
	isInteger := func(p *part) bool { return p.code-partInt8 < 8 }
	return o.Holds(nil, stored) && o.matches(nil, stored, false, func(a, b *part) bool {
		return a.code == b.code || (isInteger(a) && isInteger(b))
	})
}

// expand passes the entries of a tree to out as an encoded map. It needs no Go type.
func expand(tree *btree.Tree, key []keyPart, out func([]byte) error) error {
	w := writer{out: out}
	w.count(codeMap, codeMap16, tree.Len())
	for e := range tree.Entries() {
		w.storedKey(key, e.Key())
		w.b = append(w.b, e.Value()...)
		if !w.flush(chunkBytes) {
			break
		}
	}
	w.flush(1)
	return w.err
}

// storedKey converts the result of [treeKey] to MessagePack.
func (w *writer) storedKey(parts []keyPart, key string) {
	switch {
	case parts[0] == keyPart{Kind: KindString}:
		w.string(key)
		return
	case parts[0].Name == "":
		w.keyPart(parts[0].Kind, key)
		return
	}
	var fields writer
	count := 0
	for _, part := range parts {
		before := len(fields.b)
		fields.string(part.Name)
		var zero bool
		if key, zero = fields.keyPart(part.Kind, key); zero {
			fields.b = fields.b[:before]
		} else {
			count++
		}
	}
	w.count(codeMap, codeMap16, count)
	w.b = append(w.b, fields.b...)
	w.fail(fields.err)
}

// keyPart converts the first part of an encoded key to MessagePack, and returns the other parts.
func (w *writer) keyPart(kind Kind, key string) (rest string, zero bool) {
	width := map[Kind]int{KindBool: 1, KindInt: 8, KindUint: 8, KindTime: 12}[kind]
	if kind == KindString || kind == KindBytes {
		if end := strings.Index(key, terminator); end >= 0 {
			width = end + len(terminator)
		}
	}
	if width == 0 || width > len(key) {
		w.fail(fmt.Errorf("a stored key has no part of the kind %q", kind))
		return "", true
	}
	part, rest := []byte(key[:width]), key[width:]
	switch kind {
	case KindBool:
		w.b = append(w.b, codeFalse+part[0])
		return rest, part[0] == 0
	case KindInt:
		w.int(int64(be.Uint64(part) ^ signBit))
		return rest, be.Uint64(part) == signBit
	case KindUint:
		w.uint(be.Uint64(part))
		return rest, be.Uint64(part) == 0
	case KindTime:
		return rest, w.time(time.Unix(int64(be.Uint64(part)^signBit), int64(be.Uint32(part[8:]))))
	}
	text := unescape(key[:width])
	if kind == KindString {
		w.string(text)
		return rest, text == ""
	}
	w.bytes([]byte(text))
	return rest, strings.Trim(text, "\x00") == ""
}
