package apply

import (
	"encoding"
	"encoding/gob"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"
)

// fingerprint is a deep hash of a command's result, including unexported fields, with flags that say whether the result
// is safe to encode. Comparing two fingerprints reveals whether the result was modified, or lost data in encoding.
// Fingerprints are comparable only within one process.
type fingerprint struct {
	// sum is a hash of the value. Equal values of the same type have equal hashes.
	sum   uint64
	bytes int // roughly how much memory the value holds
	// values is how many nested values were hashed.
	values int

	cyclic bool // the value refers to itself, so gob would overflow the stack and crash
	// guarded is true if a struct within the value was not hashed, because it contains a lock or an atomic, and so may
	// be in concurrent use.
	guarded bool
	huge    bool // the value exceeds the limits, so sum is meaningless
	// lossy is true if gob would certainly drop a part of the value.
	lossy bool
	// doubtful is true if only decoding can tell whether gob reproduces the value. If it is false, gob does, provided that it
	// can encode the value, and has reproduced any other value of the type.
	doubtful bool
	// dynamic is true if the value contains an interface that is not nil.
	dynamic bool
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
	// near and far detect cycles. They hold the pointers, maps and slices between the root and the current value: near the
	// first ones, which saves most results an allocation, and far the rest, with their positions.
	near [8]reference
	far  map[reference]int
	// references is the number of references in near and far.
	references int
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
	// Only a struct or a named type can have methods.
	if v.Kind() != reflect.Struct && v.Type().PkgPath() == "" {
		return w.content(v, nil, depth)
	}
	l, lossy := layoutOf(v.Type()), w.lossy
	sum := w.content(v, l, depth)
	if l.encodesItself {
		w.doubtful, w.lossy = true, lossy
	}
	return sum
}

// content returns the hash of v. l is the layout of its type, and may be nil unless v is a struct.
func (w *walker) content(v reflect.Value, l *layout, depth int) uint64 {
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
		return w.fields(v, l, depth+1)
	case v.Kind() == reflect.Array:
		return w.elements(v, depth+1)
	}
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		f := v.Float()
		w.doubtful = w.doubtful || math.IsNaN(f) || (f == 0 && math.Signbit(f))
		return math.Float64bits(f)
	case reflect.Complex64, reflect.Complex128:
		w.doubtful = true
		return mix(math.Float64bits(real(v.Complex())), math.Float64bits(imag(v.Complex())))
	case reflect.Interface:
		if !v.IsNil() {
			w.doubtful, w.dynamic = true, true
		}
		return w.typed(v.Elem(), depth+1)
	case reflect.Pointer, reflect.Map, reflect.Slice:
		w.doubtful = w.doubtful || isDoubtfulReference(v)
		return w.follow(v, depth+1)
	}
	w.doubtful = true
	return uint64(v.Pointer()) // a channel, a function or an unsafe pointer
}

// isDoubtfulReference reports whether gob might confuse a pointer, map or slice with nil, or nil with an empty one.
func isDoubtfulReference(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return layoutOf(v.Type().Elem()).encodesItself
		}
		return v.Elem().Kind() != reflect.Struct
	case reflect.Slice:
		return !v.IsNil() && v.Len() == 0
	}
	return true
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
	if at := w.enter(ref); at >= 0 {
		w.cyclic = true
		return hashOf(at)
	}
	defer w.leave(ref)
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

// enter adds ref to the path from the root, and returns -1. If the path has ref already, it returns that position instead.
func (w *walker) enter(ref reference) int {
	if at := slices.Index(w.near[:min(w.references, len(w.near))], ref); at >= 0 {
		return at
	}
	if w.references < len(w.near) {
		w.near[w.references] = ref
	} else {
		if at, seen := w.far[ref]; seen {
			return at
		}
		if w.far == nil {
			w.far = map[reference]int{}
		}
		w.far[ref] = w.references
	}
	w.references++
	return -1
}

func (w *walker) leave(ref reference) {
	w.references--
	if w.references >= len(w.near) {
		delete(w.far, ref)
	}
}

func (w *walker) elements(v reflect.Value, depth int) (sum uint64) {
	for i := 0; i < v.Len() && !w.huge; i++ {
		sum = mix(sum, w.walk(v.Index(i), depth))
	}
	return sum
}

func (w *walker) fields(v reflect.Value, l *layout, depth int) (sum uint64) {
	if l.guarded {
		w.guarded = true
		return 0
	}
	for _, i := range l.exported {
		sum = mix(sum, w.walk(v.Field(i), depth))
	}
	for _, i := range l.unexported {
		sum = mix(sum, w.walk(v.Field(i), depth))
		// IsZero must not read a field that has a lock.
		w.lossy = w.lossy || (!w.guarded && !w.huge && !v.Field(i).IsZero())
		w.doubtful = true
	}
	return sum
}

// layout is what a walker needs to know of a type. It is cached, because reflection is slow to list fields and methods.
type layout struct {
	// encodesItself is true if gob may leave the encoding to a method of the type.
	encodesItself bool
	// guarded is true for a struct with a lock; see hasLock.
	guarded bool
	// exported and unexported are the indexes of a struct's fields to hash.
	exported, unexported []int
}

// layouts maps a [reflect.Type] to its *layout.
var layouts sync.Map

// encodingMethods are the interfaces with which a type can encode or decode itself for gob.
var encodingMethods = []reflect.Type{reflect.TypeFor[gob.GobEncoder](), reflect.TypeFor[gob.GobDecoder](),
	reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler](),
	reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler]()}

func layoutOf(t reflect.Type) *layout {
	if l, known := layouts.Load(t); known {
		return l.(*layout)
	}
	l := &layout{encodesItself: slices.ContainsFunc(encodingMethods, reflect.PointerTo(t).Implements)}
	if t.Kind() == reflect.Struct {
		l.guarded = hasLock(t)
		for i := range t.NumField() {
			switch f := t.Field(i); {
			case f.IsExported():
				l.exported = append(l.exported, i)
			// These fields of a protobuf message are caches, which change when the message is marshaled.
			case (f.Name == "state" || f.Name == "sizeCache") && isProtobuf(t):
			default:
				l.unexported = append(l.unexported, i)
			}
		}
	}
	layouts.Store(t, l)
	return l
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
