package pack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"
)

// maxDepth limits the nesting of a command's argument or result. maxLastingDepth limits that of the replicated state,
// which can grow deeper with every command. The decoder accepts up to 2*maxLastingDepth.
const maxDepth, maxLastingDepth = 500, 10_000

func tooDeep(levels int) error {
	return fmt.Errorf("the value is nested more than %d levels deep, or contains itself", levels)
}

// Append appends the encoding of *v to b. Equal values have equal encodings.
func (t *Type) Append(b []byte, v any) ([]byte, error) { return t.AppendWith(b, v, OmitZero) }

// AppendWith is like [Type.Append], but lets the caller choose how to treat zero-valued fields that have a
// MarshalBinary method; see [Zeros].
func (t *Type) AppendWith(b []byte, v any, z Zeros) ([]byte, error) {
	w := writers.Get().(*writer)
	*w = t.newWriter(z)
	w.b = b
	w.value(t, reflect.ValueOf(v).Elem())
	b, err := w.b, w.err
	*w = writer{}
	writers.Put(w)
	return b, err
}

// writers saves an allocation for each encoded value: a writer can't be on the stack, because it is passed to callbacks.
var writers = sync.Pool{New: func() any { return new(writer) }}

func (t *Type) newWriter(z Zeros) writer {
	w := writer{maxDepth: maxDepth, lasting: t.rules.Lasting, zeros: t.zeros, ownZeros: z}
	if w.lasting {
		w.maxDepth = maxLastingDepth
	}
	return w
}

type writer struct {
	piece
	depth    int
	maxDepth int
	lasting  bool
	zeros    bool
	ownZeros Zeros
	// err is the first error. Once it is set, nothing more is written.
	err error

	// draft collects the data whose encoding is postponed; see [Draft]. If it is nil, the writer encodes everything at
	// once.
	draft *Draft
	// out is set only while the writer streams a [Draft] to its destination. Otherwise all output accumulates in w.b.
	out func([]byte) error // receives each chunk of b
	// skipTables makes the writer encode every typed.Map as empty. [Draft.Check] uses it to save memory.
	skipTables bool
}

// These are MessagePack's type codes, which form the first byte of each value. Only the narrowest variant of a type is
// listed, and the wider ones follow it: for example, codeUint8+1 is the code for uint16.
const (
	codeMap     = 0x80 // the low bits hold the length
	codeList    = 0x90 // the low bits hold the length
	codeString  = 0xa0 // the low bits hold the length
	codeNil     = 0xc0
	codeFalse   = 0xc2
	codeTrue    = 0xc3
	codeBytes8  = 0xc4
	codeExt8    = 0xc7
	codeFloat32 = 0xca
	codeFloat64 = 0xcb
	codeUint8   = 0xcc
	codeInt8    = 0xd0
	codeExtOf8  = 0xd7
	codeString8 = 0xd9
	codeList16  = 0xdc
	codeMap16   = 0xde
	extTime     = 0xff
)

var be = binary.BigEndian

// value writes v, which is addressable, and reports whether it is the zero value.
func (w *writer) value(t *Type, v reflect.Value) (zero bool) {
	switch t.form {
	case formBool:
		w.b = append(w.b, codeFalse)
		if v.Bool() {
			w.b[len(w.b)-1] = codeTrue
		}
		return !v.Bool()
	case formInt:
		w.int(v.Int())
		return v.Int() == 0
	case formUint:
		w.uint(v.Uint())
		return v.Uint() == 0
	case formFloat32:
		w.b = be.AppendUint32(append(w.b, codeFloat32), math.Float32bits(float32(canonical(v))))
		return math.Float64bits(v.Float()) == 0
	case formFloat64:
		w.b = be.AppendUint64(append(w.b, codeFloat64), math.Float64bits(canonical(v)))
		return math.Float64bits(v.Float()) == 0
	case formString:
		w.string(v.String())
		return v.Len() == 0
	case formTime:
		return w.time(*v.Addr().Interface().(*time.Time))
	case formBinary:
		return w.marshaled(&t.own, v)
	case formTable:
		return w.table(t, TableIn(v))
	}
	if k := v.Kind(); k != reflect.Struct && k != reflect.Array && v.IsNil() {
		w.b = append(w.b, codeNil)
		return true
	}
	w.depth++
	if w.depth > w.maxDepth {
		w.fail(tooDeep(w.maxDepth))
	}
	zero = w.err == nil && w.composite(t, v)
	w.depth--
	return zero
}

func (w *writer) composite(t *Type, v reflect.Value) (zero bool) {
	switch t.form {
	case formBytes:
		w.bytes(v.Bytes())
		return v.IsZero()
	case formPointer:
		w.value(t.elem, v.Elem())
	case formList:
		w.count(codeList, codeList16, v.Len())
		zero = v.Kind() == reflect.Array
		if !zero && w.draft != nil && v.Len() >= large {
			w.draftList(t, v)
			break
		}
		for i := range v.Len() {
			zero = w.value(t.elem, v.Index(i)) && zero
		}
	case formMap:
		w.entries(t, v)
	case formStruct:
		return w.fields(t, v)
	}
	return zero
}

func (w *writer) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

// canonical returns the float in v. It replaces every NaN with one bit pattern, which is the same on all processors.
func canonical(v reflect.Value) float64 {
	if f := v.Float(); !math.IsNaN(f) {
		return f
	}
	return math.Float64frombits(0x7ff8 << 48)
}

// fields writes a map of the fields that are not zero.
func (w *writer) fields(t *Type, v reflect.Value) (zero bool) {
	head, n, zero := len(w.b), 0, true
	w.b = append(w.b, 0)
	for i := range t.fields {
		f, before := &t.fields[i], len(w.b)
		w.string(f.name)
		if !w.field(f.typ, v.FieldByIndex(f.index)) {
			n, zero = n+1, false
		} else if w.zeros && f.writtenIfZero(v) {
			n++
		} else {
			w.b = w.b[:before]
		}
	}
	if zero {
		w.b, n = w.b[:head+1], 0
	}
	w.b[head] = codeMap + byte(n)
	if n > 15 {
		var long writer
		long.count(codeMap, codeMap16, n)
		w.b = slices.Replace(w.b, head, head+1, long.b...)
		for i := len(w.holes) - 1; i >= 0 && w.holes[i].at > head; i-- {
			w.holes[i].at += len(long.b) - 1
		}
	}
	return zero
}

// entries writes a map, sorted by the encodings of its keys.
func (w *writer) entries(t *Type, v reflect.Value) {
	w.count(codeMap, codeMap16, v.Len())
	if w.draft != nil && v.Len() >= large {
		w.draftMap(t, v)
		return
	}
	type entry struct{ from, value, to int }
	spans, start, earlier := make([]entry, 0, v.Len()), len(w.b), len(w.holes)
	key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for i := v.MapRange(); i.Next(); {
		key.SetIterKey(i)
		elem.SetIterValue(i)
		from := len(w.b) - start
		w.value(t.key, key)
		value := len(w.b) - start
		w.value(t.elem, elem)
		spans = append(spans, entry{from, value, len(w.b) - start})
	}
	if len(spans) < 2 {
		return
	}
	all, holes := bytes.Clone(w.b[start:]), slices.Clone(w.holes[earlier:])
	slices.SortFunc(spans, func(a, b entry) int {
		return bytes.Compare(all[a.from:a.value], all[b.from:b.value])
	})
	w.b, w.holes = w.b[:start], w.holes[:earlier]
	for _, s := range spans {
		for _, h := range between(holes, start+s.from, start+s.to) {
			w.holes = append(w.holes, hole{h.at - (start + s.from) + len(w.b), h.fill})
		}
		w.b = append(w.b, all[s.from:s.to]...)
	}
}

func (w *writer) int(n int64) {
	switch {
	case n >= 0:
		w.uint(uint64(n))
	case n >= -32:
		w.b = append(w.b, byte(n))
	case n >= math.MinInt8:
		w.b = append(w.b, codeInt8, byte(n))
	case n >= math.MinInt16:
		w.b = be.AppendUint16(append(w.b, codeInt8+1), uint16(n))
	case n >= math.MinInt32:
		w.b = be.AppendUint32(append(w.b, codeInt8+2), uint32(n))
	default:
		w.b = be.AppendUint64(append(w.b, codeInt8+3), uint64(n))
	}
}

func (w *writer) uint(n uint64) {
	switch {
	case n <= math.MaxInt8:
		w.b = append(w.b, byte(n))
	case n <= math.MaxUint32:
		w.sized(codeUint8, n)
	default:
		w.b = be.AppendUint64(append(w.b, codeUint8+3), n)
	}
}

// sized writes a MessagePack type code, followed by n in one, two or four bytes. code8 is the code for one byte; the
// wider forms use code8+1 and code8+2.
func (w *writer) sized(code8 byte, n uint64) {
	switch {
	case n <= math.MaxUint8:
		w.b = append(w.b, code8, byte(n))
	case n <= math.MaxUint16:
		w.b = be.AppendUint16(append(w.b, code8+1), uint16(n))
	case n <= math.MaxUint32:
		w.b = be.AppendUint32(append(w.b, code8+2), uint32(n))
	default:
		w.fail(errors.New("a string, slice or map has more than 4,294,967,295 elements"))
	}
}

// count writes the header of a list or map with n elements. The first two arguments are the MessagePack type codes for
// a 4-bit and a 16-bit length. Lists and maps have no 8-bit variant.
func (w *writer) count(short, code16 byte, n int) {
	switch {
	case n <= 15:
		w.b = append(w.b, short+byte(n))
	case n <= math.MaxUint16:
		w.b = be.AppendUint16(append(w.b, code16), uint16(n))
	default:
		w.sized(code16-1, uint64(n))
	}
}

func (w *writer) string(s string) {
	if len(s) <= 31 {
		w.b = append(w.b, codeString+byte(len(s)))
	} else {
		w.sized(codeString8, uint64(len(s)))
	}
	w.b = append(w.b, s...)
}

func (w *writer) bytes(b []byte) {
	w.sized(codeBytes8, uint64(len(b)))
	w.b = append(w.b, b...)
}

// time writes the instant, without its zone.
func (w *writer) time(t time.Time) (zero bool) {
	if s, ns := uint64(t.Unix()), uint64(t.Nanosecond()); s>>34 == 0 {
		w.b = be.AppendUint64(append(w.b, codeExtOf8, extTime), ns<<34|s)
	} else {
		w.b = be.AppendUint64(be.AppendUint32(append(w.b, codeExt8, 12, extTime), uint32(ns)), s)
	}
	return t.IsZero()
}
