package statetype

import (
	"hash/maphash"
	"math"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// fingerprintElements is roughly how many elements of one field of the state [Type.Fingerprint] reads at most.
const fingerprintElements = 256

var fingerprintSeed = maphash.MakeSeed()

// Fingerprint returns a number that shows whether a command has changed a state. Compare only the numbers from just before
// and after that command. Fingerprint calls no code of the application, and its time does not grow with the state.
//
// So it misses some changes: of a long slice or Go map it reads only the length. It also ignores Logs, and the fields that
// are not stored, which other goroutines may be using.
func (t *Type) Fingerprint(state any) uint64 {
	budget := fingerprintElements
	if t.savesItself {
		// The fields of such a state may refer to anything, such as a database with its own goroutines.
		budget = 0
	}
	return fingerprint(reflect.ValueOf(state).Elem(), budget)
}

// fingerprint hashes v, and about as many of the values that v refers to as the budget allows.
func fingerprint(v reflect.Value, budget int) uint64 {
	// Each indirection divides the budget by at least this number, which ends the recursion in a cyclic value.
	const minDivisor = 4
	switch k := v.Kind(); {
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
	case k == reflect.Struct:
		return fingerprintStruct(v, budget)
	case k == reflect.Pointer && !v.IsNil() && budget > 0:
		return mix(1, fingerprint(v.Elem(), budget/minDivisor))
	case k == reflect.Map, k == reflect.Slice, k == reflect.Array:
		sum := uint64(v.Len())
		if v.Len() <= budget {
			budget /= max(v.Len(), minDivisor)
			// A sum does not depend on the order of a map.
			for key, elem := range v.Seq2() {
				sum += mix(fingerprint(key, budget), fingerprint(elem, budget))
			}
		}
		return sum
	}
	return 0
}

func fingerprintStruct(v reflect.Value, budget int) (sum uint64) {
	switch t := v.Type(); {
	case pack.IsTable(t) && v.CanAddr():
		if tree := pack.TableIn(v).Tree(); tree != nil {
			return mix(uint64(tree.Len()), tree.Changes())
		}
		return 0
	case marshalsItself(t) && isFlat(t) && t.Comparable() && v.CanInterface():
		// Types such as time.Time have no exported fields.
		return maphash.Comparable(fingerprintSeed, v.Interface())
	}
	for f, value := range v.Fields() {
		if (f.IsExported() || f.Anonymous) && f.Tag.Get("codec") != "-" {
			sum = mix(sum, fingerprint(value, budget))
		}
	}
	return sum
}

func mix(a, b uint64) uint64 { return maphash.Comparable(fingerprintSeed, [2]uint64{a, b}) }
