package pack

import (
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/typed/internal/btree"
)

// Decode decodes all of b into *v, which must be zero. The result shares no memory with b. Decode fails if b has a
// field that *v lacks, or a number that does not fit.
func (t *Type) Decode(b []byte, v any) error { return t.decode(reader{b: b}, v) }

// DecodeKnown is [Type.Decode], but drops the fields that v does not have.
func (t *Type) DecodeKnown(b []byte, v any) error {
	return t.decode(reader{b: b, lenient: true, zeros: t.zeros}, v)
}

func (t *Type) decode(r reader, v any) error {
	r.value(t, reflect.ValueOf(v).Elem())
	return r.end()
}

// end returns the reader's error, or an error if unread bytes remain.
func (r *reader) end() error {
	if r.has(1) {
		return fmt.Errorf("%d bytes follow the value", len(r.b))
	}
	return r.err
}

type reader struct {
	b []byte
	// src supplies the bytes that follow b. It is nil if there are no more.
	src io.Reader
	// ahead is the size of the last read-ahead from r.src, in bytes.
	ahead   int
	lenient bool
	zeros   bool
	depth   int
	// disk, if set, receives the entries of each typed.Map.
	disk *btree.Disk
	// referred holds the trees that a checkpoint has referred to, by their range. It is nil for any other input.
	referred map[uint64]*btree.Tree
	// err is the first decoding error. Setting it also discards the remaining input, so that all further reads fail.
	err error
}

// item is one MessagePack token: a complete scalar value, or the header of a list or map.
type item struct {
	// form is the kind of the encoded value. Negative integers have formInt, and all other integers formUint. Nil has
	// formPointer, and both maps and structs have formMap.
	form form
	// number holds the raw bits of an integer or float, 0 or 1 for a boolean, or the length of a list or map.
	number uint64
	data   []byte // the content of a string, byte string or time
}

var formNames = [...]string{
	formBool: "a boolean", formInt: "a negative integer", formUint: "an integer",
	formFloat32: "a float32", formFloat64: "a float64", formString: "a string", formBytes: "bytes",
	formTime: "a time", formPointer: "nil", formList: "a list", formMap: "a map or struct",
}

var errShort = errors.New("the value is cut short")

func (r *reader) fail(err error) {
	r.b, r.src = nil, nil
	if r.err == nil {
		r.err = err
	}
}

// has reports whether at least n more bytes are available, and if so ensures that they are in r.b.
func (r *reader) has(n uint64) bool { return n <= uint64(len(r.b)) || r.fill(n) }

// fill reads from src until r.b has n bytes. It allocates new buffers, because items still refer to the old ones.
// Buffers grow only as bytes arrive, so a corrupt length can't cause a huge allocation.
func (r *reader) fill(n uint64) bool {
	for uint64(len(r.b)) < n && r.src != nil {
		r.ahead = min(2*r.ahead+512, chunkBytes)
		b := make([]byte, int(min(n, 2*uint64(len(r.b))))+r.ahead)
		old := copy(b, r.b)
		read, err := io.ReadFull(r.src, b[old:])
		r.b = b[:old+read]
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			r.src = nil
		} else if err != nil {
			r.fail(err)
		}
	}
	return n <= uint64(len(r.b))
}

func (r *reader) take(n uint64) []byte {
	if !r.has(n) {
		r.fail(errShort)
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

// number reads a big-endian unsigned integer of 1<<width bytes.
func (r *reader) number(width byte) (n uint64) {
	for _, b := range r.take(1 << width) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *reader) next() item {
	switch c := byte(r.number(0)); {
	case c < codeMap:
		return item{form: formUint, number: uint64(c)}
	case c < codeList:
		return r.container(formMap, uint64(c-codeMap))
	case c < codeString:
		return r.container(formList, uint64(c-codeList))
	case c < codeNil:
		return item{form: formString, data: r.take(uint64(c - codeString))}
	case c == codeNil:
		return item{form: formPointer}
	case c == codeFalse, c == codeTrue:
		return item{form: formBool, number: uint64(c - codeFalse)}
	case c-codeBytes8 < 3:
		return item{form: formBytes, data: r.take(r.number(c - codeBytes8))}
	case c == codeFloat32:
		return item{form: formFloat32, number: r.number(2)}
	case c == codeFloat64:
		return item{form: formFloat64, number: r.number(3)}
	case c-codeUint8 < 4:
		return item{form: formUint, number: r.number(c - codeUint8)}
	case c-codeInt8 < 4:
		unused := 64 - 8<<(c-codeInt8)
		n := int64(r.number(c-codeInt8)<<unused) >> unused
		if n >= 0 {
			return item{form: formUint, number: uint64(n)}
		}
		return item{form: formInt, number: uint64(n)}
	case c-codeString8 < 3:
		return item{form: formString, data: r.take(r.number(c - codeString8))}
	case c-codeList16 < 2:
		return r.container(formList, r.number(c-codeList16+1))
	case c-codeMap16 < 2:
		return r.container(formMap, r.number(c-codeMap16+1))
	case c >= codeMap16+2:
		return item{form: formInt, number: uint64(int8(c))}
	case c == codeExtOf8 && r.number(0) == extTime:
		return item{form: formTime, data: r.take(8)}
	case c == codeExt8 && r.number(1) == 12<<8|extTime:
		return item{form: formTime, data: r.take(12)}
	default:
		r.fail(fmt.Errorf("a value begins with the byte %#x", c))
		return item{}
	}
}

// container returns the item for a list or map. It reads only a little ahead to check the length, because a typed.Map
// may be larger than the memory.
func (r *reader) container(f form, length uint64) item {
	if length > math.MaxInt {
		r.fail(errShort)
	}
	r.holds(min(length, chunkBytes))
	return item{form: f, number: length}
}

// holds fails the reader unless the remaining bytes suffice for n elements. Call it before allocating memory for them.
func (r *reader) holds(n uint64) bool {
	if !r.has(n) {
		r.fail(errShort)
	}
	return r.err == nil
}

// value reads into v, which is zero and addressable.
func (r *reader) value(t *Type, v reflect.Value) {
	r.depth++
	if r.depth > 2*maxLastingDepth {
		r.fail(tooDeep(2 * maxLastingDepth))
	}
	if r.referred != nil && r.has(1) && r.b[0] == codeReference {
		r.reference(t, v)
	} else if t.form == formPointer && r.has(1) && r.b[0] != codeNil {
		v.Set(reflect.New(v.Type().Elem()))
		r.value(t.elem, v.Elem())
	} else if it := r.next(); r.err == nil && !r.store(t, v, it) {
		r.fail(fmt.Errorf("%s does not fit into a %v", formNames[it.form], v.Type()))
	}
	r.depth--
}

// store decodes a value into v, given the header that was already read. It returns false if the value does not fit the
// type t.
func (r *reader) store(t *Type, v reflect.Value, it item) bool {
	switch k, n := v.Kind(), it.number; {
	case t.form == formBinary && it.form == formBytes:
		r.marshaled(&t.own, v, it.data)
	case it.form == formPointer:
		return k == reflect.Pointer || k == reflect.Slice || k == reflect.Map || t.form == formTable
	case t.form == formTable && it.form == formMap:
		r.table(t, TableIn(v), int(n))
	case t.form == formInt && (it.form == formInt || (it.form == formUint && n <= math.MaxInt64)):
		v.SetInt(int64(n))
		return v.Int() == int64(n)
	case t.form == formFloat64 && it.form == formFloat32:
		v.SetFloat(float64(math.Float32frombits(uint32(n))))
	case t.form == formStruct && it.form == formMap:
		r.fields(t, v, int(n))
	default:
		return t.form == it.form && r.storeSame(t, v, it)
	}
	return true
}

// storeSame decodes a value into v when the encoded kind equals the kind of t, so that no conversion is needed. It
// returns false if the value does not fit.
func (r *reader) storeSame(t *Type, v reflect.Value, it item) bool {
	switch n := it.number; t.form {
	case formBool:
		v.SetBool(n == 1)
	case formUint:
		v.SetUint(n)
		return v.Uint() == n
	case formFloat32:
		v.SetFloat(float64(math.Float32frombits(uint32(n))))
	case formFloat64:
		v.SetFloat(math.Float64frombits(n))
	case formString:
		v.SetString(string(it.data))
	case formTime:
		*v.Addr().Interface().(*time.Time) = timeOf(it.data)
	case formBytes:
		if v.Kind() == reflect.Array {
			return copy(v.Bytes(), it.data) == len(it.data)
		}
		v.SetBytes(append([]byte{}, it.data...))
	case formList:
		if v.Kind() == reflect.Slice && r.holds(n) {
			v.Set(reflect.MakeSlice(v.Type(), int(n), int(n)))
		}
		for i := 0; i < min(int(n), v.Len()) && r.err == nil; i++ {
			r.value(t.elem, v.Index(i))
		}
		return int(n) <= v.Len()
	case formMap:
		r.entries(t, v, int(n))
	}
	return true
}

func timeOf(b []byte) time.Time {
	if len(b) == 8 {
		n := be.Uint64(b)
		return time.Unix(int64(n&(1<<34-1)), int64(n>>34)).UTC()
	}
	return time.Unix(int64(be.Uint64(b[4:])), int64(be.Uint32(b))).UTC()
}

func (r *reader) entries(t *Type, v reflect.Value, n int) {
	if !r.holds(uint64(n)) {
		return
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), n))
	key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for i := 0; i < n && r.err == nil; i++ {
		key.SetZero()
		elem.SetZero()
		r.value(t.key, key)
		r.value(t.elem, elem)
		v.SetMapIndex(key, elem)
	}
	if v.Len() < n {
		r.fail(fmt.Errorf("a %v has the same key twice", v.Type()))
	}
}

func (r *reader) fields(t *Type, v reflect.Value, count int) {
	encoded, unknown := r.b, []byte(nil)
	for n := count; n > 0 && r.err == nil; n-- {
		name := r.next()
		i := slices.IndexFunc(t.fields, func(f field) bool { return f.name == string(name.data) })
		switch {
		case name.form != formString:
			r.fail(fmt.Errorf("a map does not fit into a %v", v.Type()))
		case i >= 0:
			r.value(t.fields[i].typ, v.FieldByIndex(t.fields[i].index))
			if r.err != nil && !errors.As(r.err, new(fieldError)) {
				r.err = fieldError{fmt.Errorf("field %s of %v: %w", name.data, v.Type(), r.err)}
			}
		case r.lenient:
			unknown = name.data
			r.skip()
		default:
			r.fail(fieldError{fmt.Errorf("%v has no field %q", v.Type(), name.data)})
		}
	}
	if unknown != nil && r.zeros && r.err == nil {
		r.checkRenamed(t, v, encoded, count, unknown)
	}
}

// fieldError is an error that names its field already.
type fieldError struct{ error }

func (e fieldError) Unwrap() error { return e.error }

func (r *reader) skip() {
	for left := uint64(1); left > 0 && r.err == nil; left-- {
		switch it := r.next(); it.form {
		case formList:
			left += it.number
		case formMap:
			left += 2 * it.number
		}
	}
}
