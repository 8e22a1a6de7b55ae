package apply

import (
	"hash/maphash"
	"math"
	"reflect"
	"time"
)

// fingerprint is a deep hash of a command's result, including unexported fields, with flags that say whether the result
// is safe to encode. Comparing two fingerprints reveals whether the result was modified, or lost data in encoding.
// Fingerprints are comparable only within one process.
type fingerprint struct {
	// sum is a hash of the value. Equal values of the same type have equal hashes.
	sum   uint64
	bytes int // roughly how much memory the value holds

	cyclic bool // the value refers to itself, so gob would overflow the stack and crash
	// guarded is true if a struct within the value was not hashed, because it contains a lock or an atomic, and so may
	// be in concurrent use.
	guarded bool
	huge    bool // the value exceeds the limits, so sum is meaningless
	// varied is true if gob might preserve some values of this type but not others. It is false only for booleans,
	// integers and strings in exported fields of types without methods.
	varied bool
}

const (
	// maxResultValues limits how many nested values are visited to hash one result, which bounds the time taken. A
	// value that is referenced several times counts each time.
	maxResultValues = 1 << 20
	// maxResultDepth limits how deeply a result may be nested, so that neither hashing nor gob encoding overflows the
	// stack.
	maxResultDepth = 10_000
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
	// path detects cycles. It maps each pointer, map or slice between the root and the current value to its depth.
	path map[reference]int
}

// reference identifies a pointer, map or slice.
type reference struct {
	typ     reflect.Type
	address uintptr
	length  int
}

func hashOf[T comparable](v T) uint64 { return maphash.Comparable(fingerprintSeed, v) }

func mix(a, b uint64) uint64 { return hashOf([2]uint64{a, b}) }

// typed returns the hash of the content of an interface, including its type.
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

// follow returns the hash of the data that a pointer, map or slice refers to.
func (w *walker) follow(v reflect.Value, depth int) (sum uint64) {
	ref := reference{typ: v.Type(), address: v.Pointer()}
	if v.IsNil() || ref.address == localZone.Pointer() { // don't read time.Local, which another goroutine may be initializing
		return uint64(ref.address)
	}
	ref.length = 1
	if v.Kind() != reflect.Pointer {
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
		for i := v.MapRange(); !w.huge && i.Next(); { // addition makes the hash independent of the iteration order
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
			w.varied = true
			if isProtobuf(t) {
				// Skip the unexported fields of a protobuf message. They include caches that change when the message is
				// marshaled.
				continue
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

// hasLock reports whether a struct has a lock or an atomic, and so may be used concurrently. Reading one of its maps
// while another goroutine writes it would crash the process.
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
