package apply

import (
	"hash/maphash"
	"math"
	"reflect"
	"time"
)

// fingerprint describes a result and all that it refers to, unexported fields included. It tells
// whether the result is safe to encode, whether its encoding is faithful, and whether it has
// changed since. It means nothing outside of this process.
type fingerprint struct {
	sum   uint64 // equal for equal values of the same type
	bytes int    // roughly how much memory the value holds

	cyclic  bool // it refers to itself, so gob would overflow the stack, which ends the process
	guarded bool // a part has a lock, and was not read
	huge    bool // it is beyond the limits, and sum is useless
	// varied is false if it has only booleans, integers and strings, in exported fields of types
	// without methods. Then gob treats all values of the type alike.
	varied bool
}

const (
	maxResultValues = 1 << 20 // bounds the time: parts that are shared are visited once for each use
	maxResultDepth  = 10_000  // bounds the stack, here and in gob
)

var (
	fingerprintSeed = maphash.MakeSeed()
	localZone       = reflect.ValueOf(time.Local)
	protoMessage    = reflect.TypeFor[interface{ ProtoMessage() }]()
)

func fingerprintOf(value any) fingerprint {
	var w walker
	w.sum = w.typed(reflect.ValueOf(value), 0)
	return w.fingerprint
}

// walker computes a fingerprint. It calls no method of the value.
type walker struct {
	fingerprint
	values int
	path   map[reference]int // what leads to the current value, and at which depth
}

// reference identifies a pointer, map or slice.
type reference struct {
	typ     reflect.Type
	address uintptr
	length  int
}

func hashOf[T comparable](v T) uint64 { return maphash.Comparable(fingerprintSeed, v) }

func mix(a, b uint64) uint64 { return hashOf([2]uint64{a, b}) }

// typed returns the sum of the content of an interface.
func (w *walker) typed(v reflect.Value, depth int) uint64 {
	if !v.IsValid() {
		return 0
	}
	w.bytes += int(v.Type().Size())
	return mix(hashOf(v.Type()), w.walk(v, depth))
}

func (w *walker) walk(v reflect.Value, depth int) uint64 {
	w.values++
	w.huge = w.huge || w.values > maxResultValues || depth > maxResultDepth || w.bytes > maxResultBytes
	if w.huge {
		return 0
	}
	w.varied = w.varied || reflect.PointerTo(v.Type()).NumMethod() > 0
	switch {
	case v.Kind() == reflect.Bool:
		return hashOf(v.Bool())
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case v.Kind() == reflect.String:
		w.bytes += v.Len()
		return hashOf(v.String())
	case v.Kind() == reflect.Struct:
		return w.fields(v, depth+1)
	case v.Kind() == reflect.Array:
		return w.elements(v, depth+1)
	}
	w.varied = true
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return math.Float64bits(v.Float())
	case reflect.Complex64, reflect.Complex128:
		return mix(math.Float64bits(real(v.Complex())), math.Float64bits(imag(v.Complex())))
	case reflect.Interface:
		return w.typed(v.Elem(), depth+1)
	case reflect.Pointer, reflect.Map, reflect.Slice:
		return w.follow(v, depth+1)
	}
	return uint64(v.Pointer()) // a channel, a function or an unsafe pointer
}

// follow returns the sum of what a pointer, map or slice refers to.
func (w *walker) follow(v reflect.Value, depth int) (sum uint64) {
	ref := reference{typ: v.Type(), address: v.Pointer()}
	if v.IsNil() || ref.address == localZone.Pointer() { // any goroutine may be loading that zone
		return uint64(ref.address)
	}
	if ref.length = 1; v.Kind() != reflect.Pointer {
		ref.length = v.Len()
	}
	if at, seen := w.path[ref]; seen {
		w.cyclic = true
		return hashOf(at)
	}
	if w.path == nil {
		w.path = map[reference]int{}
	}
	w.path[ref] = depth
	defer delete(w.path, ref)
	w.bytes += ref.length * int(ref.typ.Elem().Size())
	switch {
	case v.Kind() == reflect.Pointer:
		sum = w.walk(v.Elem(), depth)
	case v.Kind() == reflect.Map:
		for i := v.MapRange(); !w.huge && i.Next(); { // the order does not matter to a sum
			sum += mix(w.walk(i.Key(), depth), w.walk(i.Value(), depth))
		}
	case ref.typ.Elem().Kind() == reflect.Uint8:
		sum = maphash.Bytes(fingerprintSeed, v.Bytes())
	default:
		sum = w.elements(v, depth)
	}
	return mix(uint64(ref.length), sum)
}

func (w *walker) elements(v reflect.Value, depth int) (sum uint64) {
	for i := 0; i < v.Len() && !w.huge; i++ {
		sum = mix(sum, w.walk(v.Index(i), depth))
	}
	return sum
}

func (w *walker) fields(v reflect.Value, depth int) (sum uint64) {
	t := v.Type()
	if hasLock(t) {
		w.guarded = true
		return 0
	}
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			if w.varied = true; isProtobuf(t) {
				continue // a cache, which changes when the caller sends the message
			}
		}
		sum = mix(sum, w.walk(v.Field(i), depth))
	}
	return sum
}

// isProtobuf reports whether a struct is a generated message, and does not merely embed one.
func isProtobuf(t reflect.Type) bool {
	if !reflect.PointerTo(t).Implements(protoMessage) {
		return false
	}
	for f := range t.Fields() {
		if f.Anonymous {
			return false
		}
	}
	return true
}

// hasLock reports whether a struct is made for use by several goroutines. To read one of its maps
// while another goroutine writes it would end the process.
func hasLock(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		switch f.Type.PkgPath() {
		case "sync", "sync/atomic", "internal/sync":
			return true
		}
	}
	return t.PkgPath() == "sync/atomic"
}
