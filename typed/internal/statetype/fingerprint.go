package statetype

import (
	"hash/maphash"
	"math"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// fingerprintElements is roughly how many elements of one field of the state [Type.fingerprint] reads at most.
const fingerprintElements = 256

var fingerprintSeed = maphash.MakeSeed()

// Effect summarizes what a command has done with a state.
type Effect struct {
	Changed bool
	// Reach is a hash of the keys that the command has read or written in Maps. If the command has changed the length of a
	// slice or a Go map, the hash also covers the new lengths.
	Reach uint64
	// Elements is the total length of the slices, arrays and Go maps after the command, apart from bytes. Reach can't show
	// which of those elements the command has visited.
	Elements int
}

// Observe returns a function to call once, directly after the next command. Neither calls code of the application, and
// their time does not grow with the state.
//
// So they miss some changes: of a long slice or Go map they read only the length. They also ignore Logs, and the fields
// that are not stored, which other goroutines may be using.
func (t *Type) Observe(state any) (end func() Effect) {
	all, lengths := fingerprinter{}, fingerprinter{onlyLengths: true}
	allBefore, lengthsBefore := t.fingerprint(state, all), t.fingerprint(state, lengths)
	trees, _ := t.Trees(state)
	for _, tree := range trees {
		tree.BeginTrace()
	}
	return func() Effect {
		e := Effect{Changed: t.fingerprint(state, all) != allBefore}
		lengths.elements = &e.Elements
		if after := t.fingerprint(state, lengths); after != lengthsBefore {
			e.Reach = after
		}
		for _, tree := range trees {
			e.Reach = mix(e.Reach, tree.EndTrace())
		}
		return e
	}
}

// fingerprinter hashes values. With onlyLengths, it ignores Maps, and all values that contain no others.
type fingerprinter struct {
	onlyLengths bool
	// elements, if it is not nil, receives the count for [Effect].Elements.
	elements *int
}

func (t *Type) fingerprint(state any, f fingerprinter) uint64 {
	budget := fingerprintElements
	if t.savesItself {
		// The fields of such a state may refer to anything, such as a database with its own goroutines.
		budget = 0
	}
	return f.hash(reflect.ValueOf(state).Elem(), budget)
}

// hash hashes v, and about as many of the values that v refers to as the budget allows.
func (f fingerprinter) hash(v reflect.Value, budget int) uint64 {
	// Each indirection divides the budget by at least this number, which ends the recursion in a cyclic value.
	const minDivisor = 4
	switch k := v.Kind(); {
	case k == reflect.Struct:
		return f.hashStruct(v, budget)
	case k == reflect.Pointer && !v.IsNil() && budget > 0:
		return mix(1, f.hash(v.Elem(), budget/minDivisor))
	case k == reflect.Map, k == reflect.Slice, k == reflect.Array:
		if f.elements != nil && (k == reflect.Map || v.Type().Elem() != reflect.TypeFor[byte]()) {
			*f.elements += v.Len()
		}
		sum := uint64(v.Len())
		if v.Len() <= budget {
			budget /= max(v.Len(), minDivisor)
			// A sum does not depend on the order of a map.
			for key, elem := range v.Seq2() {
				sum += mix(f.hash(key, budget), f.hash(elem, budget))
			}
		}
		return sum
	case f.onlyLengths:
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case v.CanFloat():
		return math.Float64bits(v.Float())
	case k == reflect.Bool && v.Bool():
		return 1
	case k == reflect.String:
		return maphash.String(fingerprintSeed, v.String())
	}
	return 0
}

func (f fingerprinter) hashStruct(v reflect.Value, budget int) (sum uint64) {
	switch t := v.Type(); {
	case pack.IsTable(t) && v.CanAddr():
		if tree := pack.TableIn(v).Tree(); tree != nil && !f.onlyLengths {
			return mix(uint64(tree.Len()), tree.Changes())
		}
		return 0
	case !f.onlyLengths && marshalsItself(t) && isFlat(t) && t.Comparable() && v.CanInterface():
		// Types such as time.Time have no exported fields.
		return maphash.Comparable(fingerprintSeed, v.Interface())
	}
	for field, value := range v.Fields() {
		if (field.IsExported() || field.Anonymous) && field.Tag.Get("codec") != "-" {
			sum = mix(sum, f.hash(value, budget))
		}
	}
	return sum
}

func mix(a, b uint64) uint64 { return maphash.Comparable(fingerprintSeed, [2]uint64{a, b}) }
